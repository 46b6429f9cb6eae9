#include "runtime/versions/merge_plan.hpp"

#include <algorithm>

namespace us::versions {
namespace {

using field = capnp::StructSchema::Field;

// Of messages/merge.capnp: annotations have no names in C++.
constexpr std::uint64_t annotation_counter = 0xe41b7a90d35c26f8u;
constexpr std::uint64_t annotation_set = 0x9c05e8d1427fb36au;
constexpr std::uint64_t annotation_map = 0xb86d2f4ea1907c53u;
constexpr std::uint64_t annotation_fields = 0xf27c9b1e5d80a436u;
constexpr std::uint64_t annotation_expires = 0xa93e60d7c1f42b58u;

bool can_be_key(capnp::Type type) {
  return type.isText() || type.isData() || type.isInt64() || type.isInt32() || type.isInt16() ||
         type.isInt8() || type.isUInt64() || type.isUInt32() || type.isUInt16() || type.isUInt8();
}

failure wrong(field of, const std::string& reason) {
  return {errc::invalid_input, std::string{of.getContainingStruct().getShortDisplayName().cStr()} +
                                   "." + of.getProto().getName().cStr() + ": " + reason};
}

result<merge_plan::merged_field> counter(field of) {
  const auto type = of.getType();
  if (!type.isInt64() && !type.isText() && !type.isData())
    return wrong(of, "$Merge.counter is for an Int64, or a Text or Data that holds a number");
  return merge_plan::merged_field{of, merge_kind::counter};
}

result<merge_plan::merged_field> set(field of) {
  if (!of.getType().isList() || !can_be_key(of.getType().asList().getElementType()))
    return wrong(of, "$Merge.set is for a List of Text, Data or integers");
  return merge_plan::merged_field{of, merge_kind::set};
}

result<merge_plan::merged_field> map(field of, const char* key) {
  if (!of.getType().isList() || !of.getType().asList().getElementType().isStruct())
    return wrong(of, "$Merge.map is for a List of structs");
  merge_plan::merged_field made{of, merge_kind::map};
  KJ_IF_MAYBE (named, of.getType().asList().getStructElementType().findFieldByName(key))
    made.key = *named;
  if (!made.key || !can_be_key(made.key->getType()))
    return wrong(of,
                 "$Merge.map names a field of the list's structs, which is a Text, a Data or an "
                 "integer; \"" +
                     std::string{key} + "\" is none");
  return made;
}

/// Adds one field to the plan.
status add(field next, merge_plan& to) {
  std::optional<result<merge_plan::merged_field>> merged;
  for (const auto annotation : next.getProto().getAnnotations()) {
    switch (annotation.getId()) {
      case annotation_counter: merged = counter(next); break;
      case annotation_set: merged = set(next); break;
      case annotation_map: merged = map(next, annotation.getValue().getText().cStr()); break;
      case annotation_expires:
        if (!next.getType().isInt64()) return wrong(next, "$Merge.expires is for an Int64");
        to.expires = next;
        return done{};
      default: break;
    }
  }
  if (!merged) {
    to.plain.push_back(next);
    return done{};
  }
  if (!*merged) return merged->error();
  if (in_union(next)) return wrong(next, "a field of a union cannot merge by itself");
  to.merged_fields.push_back(std::move(**merged));
  return done{};
}

}  // namespace

bool in_union(capnp::StructSchema::Field field) {
  return field.getProto().getDiscriminantValue() != capnp::schema::Field::NO_DISCRIMINANT;
}

result<merge_plan> merge_plan::of(capnp::StructSchema type) {
  merge_plan made{type};
  for (const auto field : type.getFields())
    if (auto added = add(field, made); !added) return added.error();
  bool each_by_itself = false;
  for (const auto annotation : type.getProto().getAnnotations())
    each_by_itself = each_by_itself || annotation.getId() == annotation_fields;
  const auto counts = [](const merge_plan::merged_field& merged) {
    return merged.merges == merge_kind::counter;
  };
  made.adds = !made.merged_fields.empty() && std::ranges::all_of(made.merged_fields, counts) &&
              made.plain.empty() && !each_by_itself;
  made.uses_cells = !made.adds && (!made.merged_fields.empty() || each_by_itself);
  if (!made.uses_cells) return made;
  if (made.expires) return wrong(*made.expires, "$Merge.expires is for records that are one value");
  for (const auto& merged : made.merged_fields)
    if (counts(merged) && !merged.field.getType().isInt64())
      return wrong(merged.field, "beside other fields $Merge.counter is for an Int64");
  return made;
}

result<merge_plans> merge_plans::of(const service& s, conflict_policy conflicts) {
  merge_plans made;
  made.conflicts_ = conflicts;
  std::vector<one> all;
  bool trivial = true;
  for (const auto& kind : s.kinds().all()) {
    auto plan = merge_plan::of(kind.type);
    if (!plan) return plan.error();
    plan->function = kind.merge;
    if (plan->function && !plan->merged_fields.empty())
      return failure{errc::invalid_input,
                     kind.shown() +
                         " has annotations of messages/merge.capnp, so the service's "
                         "merge() would not be asked: leave out one or the other"};
    trivial = trivial && plan->trivial();
    all.push_back({kind.prefix(), std::move(*plan)});
  }
  if (trivial) return made;
  std::ranges::sort(all, std::greater{}, [](const one& each) { return each.prefix.size(); });
  made.all_ = std::make_shared<const std::vector<one>>(std::move(all));
  return made;
}

const merge_plan* merge_plans::find(std::string_view key) const {
  if (all_ == nullptr) return nullptr;
  for (const auto& each : *all_)
    if (key.starts_with(each.prefix)) return each.plan.trivial() ? nullptr : &each.plan;
  return nullptr;
}

}  // namespace us::versions
