#include "runtime/crdt/merge_plan.hpp"

#include "runtime/service/import_records.hpp"

#include <algorithm>

namespace understudy::crdt {
namespace {

using field = capnp::StructSchema::Field;

bool can_be_key(capnp::Type type) {
  return type.isText() || type.isData() || type.isInt64() || type.isInt32() || type.isInt16() ||
         type.isInt8() || type.isUInt64() || type.isUInt32() || type.isUInt16() || type.isUInt8();
}

failure annotation_error(field annotated, const std::string& reason) {
  return {errc::invalid_input,
          std::string{annotated.getContainingStruct().getShortDisplayName().cStr()} + "." +
              annotated.getProto().getName().cStr() + ": " + reason};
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
  merge_plan::merged_field built{annotated, merge_kind::map};
  KJ_IF_MAYBE (named, annotated.getType().asList().getStructElementType().findFieldByName(key))
    built.key = *named;
  if (!built.key || !can_be_key(built.key->getType()))
    return annotation_error(annotated,
                            "$Merge.map requires a key field of type Text, Data or integer, but "
                            "the list's struct has no such field named \"" +
                                std::string{key} + "\"");
  return built;
}

/// Adds a field to the merge plan according to the field's annotations. Fails if an annotation is
/// invalid.
status add_field(field schema_field, merge_plan& plan) {
  std::optional<result<merge_plan::merged_field>> merged;
  for (const auto annotation : schema_field.getProto().getAnnotations()) {
    switch (annotation.getId()) {
      case annotation_counter: merged = plan_counter(schema_field); break;
      case annotation_set: merged = plan_set(schema_field); break;
      case annotation_map:
        merged = plan_map(schema_field, annotation.getValue().getText().cStr());
        break;
      case annotation_expires:
        if (!schema_field.getType().isInt64())
          return annotation_error(schema_field, "$Merge.expires requires an Int64");
        plan.expiry_field = schema_field;
        return done{};
      default: break;
    }
  }
  if (!merged) {
    plan.lww_fields.push_back(schema_field);
    return done{};
  }
  if (!*merged) return merged->error();
  if (is_in_union(schema_field))
    return annotation_error(schema_field, "a union member cannot have a merge annotation");
  plan.merged_fields.push_back(std::move(**merged));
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
  bool merges_per_field = false;
  for (const auto annotation : type.getProto().getAnnotations())
    merges_per_field = merges_per_field || annotation.getId() == annotation_fields;
  const auto is_counter = [](const merge_plan::merged_field& merged) {
    return merged.kind == merge_kind::counter;
  };
  built.is_counter_record = !built.merged_fields.empty() &&
                            std::ranges::all_of(built.merged_fields, is_counter) &&
                            built.lww_fields.empty() && !merges_per_field;
  built.uses_cells = !built.is_counter_record && (!built.merged_fields.empty() || merges_per_field);
  if (!built.uses_cells) return built;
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

result<merge_plans> merge_plans::from_service(const service& definition, conflict_policy policy) {
  merge_plans built;
  built.policy_ = policy;
  std::vector<prefixed_plan> plans;
  bool trivial = true;
  for (const auto& kind : definition.kinds().all()) {
    auto plan = merge_plan::from_schema(kind.type);
    if (!plan) return plan.error();
    plan->custom_merge = kind.merge;
    if (plan->custom_merge && !plan->merged_fields.empty())
      return failure{
          errc::invalid_input,
          kind.display_name() +
              " has both merge annotations (understudy/merge.capnp) and a merge() function, which "
              "would never be called; remove the annotations or the function"};
    trivial = trivial && plan->is_trivial();
    plans.push_back({kind.prefix(), std::move(*plan)});
  }
  if (trivial) return built;
  std::ranges::sort(plans, std::greater{},
                    [](const prefixed_plan& each) { return each.prefix.size(); });
  built.plans_ = std::make_shared<const std::vector<prefixed_plan>>(std::move(plans));
  return built;
}

const merge_plan* merge_plans::find(std::string_view key) const {
  if (plans_ == nullptr || key == restore_marker_key) return nullptr;
  for (const auto& each : *plans_)
    if (key.starts_with(each.prefix)) return each.plan.is_trivial() ? nullptr : &each.plan;
  return nullptr;
}

}  // namespace understudy::crdt
