// Plans are built from the outside in, and the helpers below appear in the opposite order:
//
// 1. from_service() makes a plan for each kind of record of the service (plan_kind()).
// 2. from_schema() adds each field of the kind's struct, and then chooses the representation.
// 3. add_field() checks the field's annotation, and plans a counter, a set, a map or an expiry
//    time. It also refuses annotations at a depth where they would have no effect.
#include "actors/replication/multi_writer/crdt/merge_plan.hpp"

#include "runtime/service/hidden_keys.hpp"
#include "runtime/service/import_records.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::crdt {
namespace {

using field = capnp::StructSchema::Field;

/// Returns true for the types that crdt_codec.cpp can encode in the id of a cell.
bool can_be_key(capnp::Type type) {
  return type.isText() || type.isData() || type.isInt64() || type.isInt32() || type.isInt16() ||
         type.isInt8() || type.isUInt64() || type.isUInt32() || type.isUInt16() || type.isUInt8();
}

failure annotation_error(field annotated, const std::string& reason) {
  return {errc::invalid_input,
          std::string{annotated.getContainingStruct().getShortDisplayName().cStr()} + "." +
              annotated.getProto().getName().cStr() + ": " + reason};
}

/// Returns the merge annotations of a field or a struct, except for `$Merge.newest`, which changes
/// no merge.
template <class Declaration>
std::vector<capnp::schema::Annotation::Reader> merge_annotations_of(Declaration declared) {
  std::vector<capnp::schema::Annotation::Reader> found;
  for (const auto each : declared.getProto().getAnnotations())
    for (const auto id : {annotation_counter, annotation_set, annotation_map, annotation_fields,
                          annotation_expires})
      if (each.getId() == id) found.push_back(each);
  return found;
}

bool accepts_loss(field declared) {
  for (const auto each : declared.getProto().getAnnotations())
    if (each.getId() == annotation_newest) return true;
  return false;
}

/// Checks the rules that hold for every field that has a merge annotation.
status check_annotated_field(field annotated) {
  if (merge_annotations_of(annotated).size() > 1 || accepts_loss(annotated))
    return annotation_error(annotated, "a field can have only one merge annotation");
  if (is_in_union(annotated))
    return annotation_error(annotated, "a union member cannot have a merge annotation");
  return done{};
}

/// Searches a value that merges as a whole for annotations, which would be ignored there.
class nested_annotation_search {
 public:
  /// Fails if `type`, or a type within it, has an annotation. `path` says where the record has
  /// that type, as in "Poll.owner".
  status check(capnp::Type type, std::string path) {
    // A list is as good as its elements. Only structs can have annotations.
    for (; type.isList(); type = type.asList().getElementType()) path += "[]";
    if (!type.isStruct() || std::ranges::count(visited_, type) > 0) return done{};
    visited_.push_back(type);

    if (auto plain = check_struct_annotation(type.asStruct(), path); !plain) return plain;
    for (const auto each : type.asStruct().getFields())
      if (auto plain = check_field(each, path); !plain) return plain;
    return done{};
  }

  status check_field(field nested, const std::string& owner_path) {
    const auto path = owner_path + "." + nested.getProto().getName().cStr();
    if (merge_annotations_of(nested).empty()) return check(nested.getType(), path);
    return annotation_error(
        nested,
        "the merge annotation would have no effect at " + path +
            "; annotate only a record's own fields, or counters in the entries of its maps");
  }

  static status check_struct_annotation(capnp::StructSchema nested, const std::string& path) {
    if (merge_annotations_of(nested).empty()) return done{};
    return failure{
        errc::invalid_input,
        fmt::format("{}: $Merge.fields would have no effect at {}; annotate the record's "
                    "own struct, and move the fields into it",
                    nested.getShortDisplayName().cStr(), path)};
  }

 private:
  std::vector<capnp::Type> visited_;  ///< Types may be recursive.
};

std::string path_of(field of_record) {
  return fmt::format("{}.{}", of_record.getContainingStruct().getShortDisplayName().cStr(),
                     of_record.getProto().getName().cStr());
}

/// Adds the counters of a map's entries to `map`. Fails if the entries have any other annotation.
status plan_entries(merge_plan::merged_field& map) {
  const auto entry = map.key->getContainingStruct();
  const auto path = path_of(map.field) + "[]";
  nested_annotation_search search;
  if (auto plain = search.check_struct_annotation(entry, path); !plain) return plain;
  for (const auto each : entry.getFields()) {
    // Any field but a counter merges with its entry, and must have no annotation at any depth.
    const auto annotations = merge_annotations_of(each);
    if (annotations.empty() || annotations.front().getId() != annotation_counter) {
      if (auto plain = search.check_field(each, path); !plain) return plain;
      continue;
    }

    if (auto valid = check_annotated_field(each); !valid) return valid;
    if (each == *map.key) return annotation_error(each, "the key of a map cannot be a counter");
    if (!each.getType().isInt64())
      return annotation_error(each, "$Merge.counter requires an Int64 in the entries of a map");
    map.counters.push_back(each);
  }
  return done{};
}

result<merge_plan::merged_field> plan_counter(field annotated) {
  const auto type = annotated.getType();
  if (!type.isInt64() && !type.isText() && !type.isData())
    return annotation_error(
        annotated, "$Merge.counter requires an Int64, or a Text or Data that holds a number");
  return merge_plan::merged_field{annotated, merge_kind::counter};
}

result<merge_plan::merged_field> plan_set(field annotated) {
  if (!annotated.getType().isList() || !can_be_key(annotated.getType().asList().getElementType()))
    return annotation_error(annotated, "$Merge.set requires a List of Text, Data or integers");
  return merge_plan::merged_field{annotated, merge_kind::set};
}

result<merge_plan::merged_field> plan_map(field annotated, const char* key) {
  if (!annotated.getType().isList() || !annotated.getType().asList().getElementType().isStruct())
    return annotation_error(annotated, "$Merge.map requires a List of structs");

  // Entries are told apart by the field that the annotation names.
  merge_plan::merged_field built{annotated, merge_kind::map};
  KJ_IF_MAYBE (named, annotated.getType().asList().getStructElementType().findFieldByName(key))
    built.key = *named;
  if (!built.key || !can_be_key(built.key->getType()))
    return annotation_error(annotated,
                            "$Merge.map requires a key field of type Text, Data or integer, but "
                            "the list's struct has no such field named \"" +
                                std::string{key} + "\"");
  if (is_in_union(*built.key))
    return annotation_error(*built.key, "the key of a map cannot be a union member");
  if (auto planned = plan_entries(built); !planned) return planned.error();
  return built;
}

status plan_expiry(field annotated, merge_plan& plan) {
  if (!annotated.getType().isInt64())
    return annotation_error(annotated, "$Merge.expires requires an Int64");
  if (plan.expiry_field)
    return annotation_error(annotated, "a record can have only one field with $Merge.expires");
  plan.expiry_field = annotated;
  return done{};
}

/// Plans a field that `annotation` makes a counter, a set or a map.
result<merge_plan::merged_field> plan_merged_field(field annotated,
                                                   capnp::schema::Annotation::Reader annotation) {
  if (annotation.getId() == annotation_counter) return plan_counter(annotated);
  if (annotation.getId() == annotation_set) return plan_set(annotated);
  return plan_map(annotated, annotation.getValue().getText().cStr());
}

/// Adds a field to the merge plan according to the field's annotation. Fails if an annotation is
/// invalid.
status add_field(field schema_field, merge_plan& plan) {
  const auto annotations = merge_annotations_of(schema_field);

  // A field without an annotation merges as a whole, so nothing inside it may have one.
  if (annotations.empty()) {
    plan.lww_fields.push_back(schema_field);
    return nested_annotation_search{}.check(schema_field.getType(), path_of(schema_field));
  }

  if (auto valid = check_annotated_field(schema_field); !valid) return valid;
  const auto annotation = annotations.front();
  if (annotation.getId() == annotation_expires) return plan_expiry(schema_field, plan);
  auto merged = plan_merged_field(schema_field, annotation);
  if (!merged) return merged.error();
  plan.merged_fields.push_back(std::move(*merged));
  return done{};
}

bool is_stored(const record_kinds::kind& kind) {
  return (kind.has_name || kind.is_used) && kind.name != entities::hidden_kind &&
         kind.name != entities::ordered_kind;
}

/// Returns the plan of `kind`, which is one of `all`.
result<merge_plan> plan_kind(const record_kinds::kind& kind,
                             const std::vector<record_kinds::kind>& all) {
  auto plan = merge_plan::from_schema(kind.type);
  if (!plan) return plan;
  if (kind.merge)
    plan->custom_merge = [merge = kind.merge](std::string_view, const auto& versions) {
      return merge(versions);
    };
  if (plan->custom_merge && (plan->uses_cells || plan->is_counter_record))
    return failure{
        errc::invalid_input,
        kind.display_name() +
            " has both merge annotations (understudy/merge.capnp) and a merge() function, which "
            "would never be called; remove the annotations or the function"};

  // A replica finds a record's plan by the prefix of the key. Several kinds without a name all have
  // the empty prefix, so their records could not be told apart.
  const bool shares_keys =
      kind.name.empty() && std::ranges::count(all, "", &record_kinds::kind::name) > 1;
  if (!plan->is_trivial() && shares_keys)
    return failure{errc::invalid_input,
                   fmt::format("{0} has merge rules, but shares its keys with another record type; "
                               "give it its own key namespace with kind<{0}>(\"a name\")",
                               kind.display_name())};
  return plan;
}

/// Checks the annotations of the rows of tables. Rows never merge, because tables need a single
/// leader. But an invalid annotation is an error under every replication pattern.
status check_rows(const service& definition) {
  for (const auto& receiver : definition.receivers())
    for (const auto& table : receiver.tables)
      if (const auto plan = merge_plan::from_schema(table.row); !plan) return plan.error();
  return done{};
}

}  // namespace

bool is_in_union(capnp::StructSchema::Field field) {
  return field.getProto().getDiscriminantValue() != capnp::schema::Field::NO_DISCRIMINANT;
}

result<merge_plan> merge_plan::from_schema(capnp::StructSchema type) {
  merge_plan built{type};
  for (const auto field : type.getFields())
    if (auto added = add_field(field, built); !added) return added.error();

  // Choose the representation. A record of counters alone gets the compact one.
  const bool merges_per_field = !merge_annotations_of(type).empty();
  const auto is_counter = [](const merge_plan::merged_field& merged) {
    return merged.kind == merge_kind::counter;
  };
  built.is_counter_record = !built.merged_fields.empty() &&
                            std::ranges::all_of(built.merged_fields, is_counter) &&
                            built.lww_fields.empty() && !merges_per_field;
  built.uses_cells = !built.is_counter_record && (!built.merged_fields.empty() || merges_per_field);
  if (!built.uses_cells) {
    // In a single value, a write to any other field would overwrite this field too.
    const auto newest = std::ranges::find_if(built.lww_fields, accepts_loss);
    if (newest == built.lww_fields.end()) return built;
    return annotation_error(*newest,
                            "$Merge.newest requires a record that merges field by field; annotate "
                            "the struct with $Merge.fields");
  }

  // Some annotations work only on a record that is a single value.
  if (built.expiry_field)
    return annotation_error(
        *built.expiry_field,
        "$Merge.expires requires a record that merges as a single value, not field by field");
  for (const auto& merged : built.merged_fields)
    if (is_counter(merged) && !merged.field.getType().isInt64())
      return annotation_error(
          merged.field, "$Merge.counter requires an Int64 in a record that merges field by field");
  return built;
}

std::optional<field> merge_plan::first_field_without_rule() const {
  for (const auto each : lww_fields)
    if (!accepts_loss(each)) return each;
  for (const auto& map : merged_fields) {
    if (!map.key) continue;
    for (const auto each : map.key->getContainingStruct().getFields()) {
      const bool merges = each == *map.key || std::ranges::count(map.counters, each) > 0;
      if (!merges && !accepts_loss(each)) return each;
    }
  }
  return std::nullopt;
}

bool lacks_conflict_rule(const service& owner, const record_kinds::kind& kind) {
  if (!is_stored(kind) || kind.type.getFields().size() == 0) return false;
  if (kind.merge || owner.kinds().is_last_write_wins(kind.type)) return false;

  // An invalid annotation has an error of its own. An expiry time alone merges nothing.
  const auto plan = merge_plan::from_schema(kind.type);
  if (!plan || (*plan).is_counter_record) return false;
  return !(*plan).uses_cells || (*plan).first_field_without_rule().has_value();
}

result<merge_plans> merge_plans::from_service(const service& definition, conflict_policy policy,
                                              const merge_wrapper& wrap) {
  if (auto valid = check_rows(definition); !valid) return valid.error();
  merge_plans built;
  built.policy_ = policy;
  std::vector<prefixed_plan> plans;
  bool trivial = true;
  for (const auto& kind : definition.kinds().all()) {
    auto plan = plan_kind(kind, definition.kinds().all());
    if (!plan) return plan.error();
    if (kind.merge && wrap) plan->custom_merge = wrap(kind);
    plan->needs_siblings = built.exposes_siblings() && lacks_conflict_rule(definition, kind);
    trivial = trivial && plan->is_trivial();
    plans.push_back({kind.prefix(), std::move(*plan)});
  }

  // Most services have no merge rules, and then find() needs no search.
  if (trivial) return built;

  // find() takes the first match, so the longest prefix must come first.
  std::ranges::sort(plans, std::greater{},
                    [](const prefixed_plan& each) { return each.prefix.size(); });
  built.plans_ = std::make_shared<const std::vector<prefixed_plan>>(std::move(plans));
  return built;
}

const merge_plan* merge_plans::find(std::string_view key) const {
  if (plans_ == nullptr || key == restore_marker_key) return nullptr;
  // The keys of a named kind begin with a zero byte, and the unnamed kind has the empty prefix.
  // That prefix must not match the keys of a namespace that has no plan, such as that of the
  // timers.
  const bool has_namespace = plans_->size() > 1 && key.starts_with('\0');
  for (const auto& each : *plans_) {
    const bool matches = each.prefix.empty() ? !has_namespace : key.starts_with(each.prefix);
    if (matches) return each.plan.is_trivial() ? nullptr : &each.plan;
  }
  return nullptr;
}

}  // namespace understudy::crdt
