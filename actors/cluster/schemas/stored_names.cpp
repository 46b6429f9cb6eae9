// The first half of this file collects the names of a program, and the second half compares them
// with those of an earlier version. There, `own` stands for the names of the program that is to
// run, `before` for the earlier use of a name, and `after` for its use in `own`.
//
// An *owner* is an entity type, an effect or a kind of record. Its *parts* are its tables, handlers
// and steps. A record that merges field by field stores each annotated field in a *cell* of its
// own.

#include "actors/cluster/schemas/stored_names.hpp"

#include <understudy/service.hpp>

#include "actors/replication/multi_writer/crdt/merge_plan.hpp"
#include "runtime/node/crashes/work_scope.hpp"
#include "runtime/service/hidden_keys.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "messages/empty.capnp.h"

namespace understudy {

namespace {

using name_part = catalog_name::kind;

// -- The names of a program

/// Returns what the function of service::partition_by() makes of two sample keys. Its code cannot
/// be compared between versions, but its results can. The first key has all usual separators.
std::vector<std::string> sample_partition_keys(const service& from) {
  const auto function = detail::service_access::partition_key(from);

  // No node runs yet that could record a crash, so the name serves only the log.
  crash_recorder no_recorder;
  const running_work work{intern_handler_label("partition_by of " + from.name())};
  const work_scope running{no_recorder, work};

  std::vector<std::string> results;
  for (const std::string_view key :
       {"a1/b2:c3.d4-e5_f6|g7#h8@{i9}/j:k.l-m_n", "0123456789abcdef"}) {
    try {
      results.emplace_back(function != nullptr ? function(key) : key);
    } catch (...) {
      results.emplace_back();  // The program has no keys of this form.
    }
  }
  return results;
}

/// Returns the name of a field's merge annotation, or "" for any other annotation.
std::string merge_annotation_name(capnp::Type type, capnp::schema::Annotation::Reader annotation) {
  switch (annotation.getId()) {
    case crdt::annotation_counter: return "$Merge.counter";
    case crdt::annotation_set: return "$Merge.set";
    case crdt::annotation_expires: return "$Merge.expires";
    case crdt::annotation_map: break;
    default: return {};
  }
  // A map is named by the ordinal of its key field, which stays when that field is renamed.
  if (!type.isList() || !type.asList().getElementType().isStruct()) return {};
  for (const auto key : type.asList().getStructElementType().getFields())
    if (key.getProto().getName() == annotation.getValue().getText())
      return fmt::format("$Merge.map with the key @{}", key.getProto().getOrdinal().getExplicit());
  return {};
}

/// Adds the annotations and the cells of the fields of `type`, which is the record type `from` or,
/// with a `suffix` for the names, the entry type of one of its maps.
void add_merged_fields(stored_names& names, const std::string& service_name,
                       const record_kinds::kind& from, capnp::StructSchema type,
                       const std::string& suffix) {
  for (const auto field : type.getFields()) {
    if (field.getProto().isGroup()) continue;
    const auto place =
        fmt::format("the field @{}{}", field.getProto().getOrdinal().getExplicit(), suffix);
    auto& use = names[{service_name, name_part::merged_field, from.name, place}];
    use.label =
        fmt::format("{}.{}", type.getShortDisplayName().cStr(), field.getProto().getName().cStr());
    for (const auto annotation : field.getProto().getAnnotations()) {
      const auto name = merge_annotation_name(field.getType(), annotation);
      if (name.empty()) continue;
      names[{service_name, name_part::merge_annotation, from.name, name + " on " + place}] = {
          from.display_name()};

      // The annotations other than `expires` give the field a cell of its own, which is found by
      // the field's position. The fields in the entries of a map may have annotations too.
      if (annotation.getId() == crdt::annotation_expires) continue;
      use.values = {suffix.empty() ? std::to_string(field.getIndex()) : "entry"};
      if (annotation.getId() == crdt::annotation_map && suffix.empty())
        add_merged_fields(names, service_name, from,
                          field.getType().asList().getStructElementType(),
                          " in the entries of " + place);
    }
  }
}

/// Adds a kind of record, with the way in which its fields merge.
void add_kind_names(stored_names& names, const std::string& service_name,
                    const record_kinds::kind& from) {
  names[{service_name, name_part::owner, from.name}] = {from.display_name()};
  stored_names merged;
  for (const auto annotation : from.type.getProto().getAnnotations())
    if (annotation.getId() == crdt::annotation_fields)
      merged[{service_name, name_part::merge_annotation, from.name, "$Merge.fields"}] = {
          from.display_name()};
  add_merged_fields(merged, service_name, from, from.type, "");

  // Record the fields only if the type has merge annotations. A type without any may gain some
  // later: the earlier version then refuses to read the cells, and so cannot misread them.
  if (std::ranges::any_of(
          merged, [](const auto& each) { return each.first.part == name_part::merge_annotation; }))
    names.merge(merged);
}

/// Returns the ids of the message types whose reply an answer handler reads.
std::set<std::uint64_t> types_with_read_replies(const std::vector<service>& services) {
  std::set<std::uint64_t> types;
  for (const auto& each : services)
    for (const auto& receiver : each.receivers())
      for (const auto& handler : receiver.handlers)
        if (handler.is_answer &&
            handler.reply.getProto().getId() != capnp::typeId<message::Empty>())
          types.insert(handler.type());
  return types;
}

/// Adds an entity type or an effect, with its tables, handlers and steps.
void add_receiver_names(stored_names& names, const std::string& service_name,
                        const detail::receiver_info& from,
                        const std::set<std::uint64_t>& read_replies) {
  const auto add = [&](name_part part, std::string name = {}) -> catalog_name_use& {
    return names[{service_name, part, from.name, std::move(name)}];
  };
  add(name_part::owner);
  for (const auto& each : from.tables) add(name_part::table, each.name);
  for (const auto& each : from.handlers) {
    const auto id = fmt::format("@{:#x}", each.type());
    // A message can be stored if it is private, stays open, or is sent by the program itself.
    const bool is_stored = !each.is_public || each.has_responder ||
                           (from.usage != nullptr && from.usage->received.contains(each.type()));
    const auto part = each.is_answer ? name_part::answer_handler : name_part::handler;
    add(part, id) = {each.name(), {}, is_stored};
    if (each.is_answer) continue;
    // A reply is stored for a request that stays open, or for an answer handler that reads it.
    add(name_part::reply, id) = {
        each.name(),
        {fmt::format("@{:#x}", each.reply.getProto().getId())},
        each.has_responder || (is_stored && read_replies.contains(each.type()))};
  }
  for (const auto& each : from.steps) {
    add(name_part::step, each.stored_name) = {each.name == each.stored_name ? "" : each.name,
                                              {each.is_final ? "final" : "not final"}};
    if (each.undo) add(name_part::undo, each.stored_name);
    add(name_part::plan).values.push_back(each.stored_name);
  }
}

// -- The comparison

std::string display_owner(const catalog_name& key) {
  return key.owner.empty() ? "the unnamed record kind of service " + key.service
                           : fmt::format("\"{}\" of service {}", key.owner, key.service);
}

/// Returns the name that the program `own` gives to a step of the owner of `key`.
std::string display_step(const catalog_name& key, const std::string& stored_name,
                         const stored_names& own) {
  const auto step = own.find({key.service, name_part::step, key.owner, stored_name});
  return step == own.end() || step->second.label.empty() ? stored_name : step->second.label;
}

/// Describes the loss of the owner `key`, or returns "" if its service was merely dropped.
std::string describe_lost_owner(const catalog_name& key, const catalog_name_use& before,
                                const stored_names& own, const stored_names& known) {
  // The owner may have moved, if another service has newly got one of that name. An unnamed kind
  // is recognized by its struct.
  for (const auto& [other, use] : own) {
    const bool is_new_owner = other.part == name_part::owner && !known.contains(other);
    const bool is_same =
        other.owner == key.owner && (!key.owner.empty() || use.label == before.label);
    if (is_new_owner && is_same)
      return fmt::format(
          "{} has moved to service {} without its data: keep it in a service named {}",
          display_owner(key), other.service, key.service);
  }
  if (!own.contains({key.service})) return {};
  return display_owner(key) +
         " is missing: keep its name in add() or kind(), even if the class or struct is renamed";
}

/// Describes the loss of a part of an owner. Returns "" if another name reports the same loss.
std::string describe_lost_part(const catalog_name& key, const catalog_name_use& before,
                               const stored_names& own) {
  const auto owner = display_owner(key);
  switch (key.part) {
    case name_part::table:
      return fmt::format("{} lacks the table \"{}\": keep that name in `tables`", owner, key.name);
    case name_part::handler:
    case name_part::answer_handler:
      return fmt::format(
          "{} lacks the handler for {}: keep the handler, and give a renamed struct the id {}",
          owner, key.part == name_part::handler ? before.label : "answer<" + before.label + ">",
          key.name);
    case name_part::merge_annotation:
      return fmt::format("{} lacks {} of {}: keep the annotation", owner, key.name, before.label);
    case name_part::step:
      return fmt::format(
          "{0} lacks the step \"{1}\": keep the step, or mark a renamed step with "
          ".formerly(\"{1}\")",
          owner, key.name);
    case name_part::undo:
      if (!own.contains({key.service, name_part::step, key.owner, key.name})) return {};
      return fmt::format("{} lacks the undo of the step \"{}\": keep the undo", owner,
                         display_step(key, key.name, own));
    default: return {};
  }
}

/// Returns the steps of `plan` that `other` also has.
std::vector<std::string> common_steps(std::vector<std::string> plan,
                                      const std::vector<std::string>& other) {
  std::erase_if(plan, [&](const auto& each) { return std::ranges::count(other, each) == 0; });
  return plan;
}

/// Describes a field that has moved to another cell, where the other version would not find it.
/// Returns "" for a removed annotation, which its own name reports.
std::string describe_moved_field(const catalog_name& key, const catalog_name_use& before,
                                 const catalog_name_use& after) {
  if (after.values.empty()) return {};
  if (before.values.empty())
    return fmt::format(
        "{} has a new merge annotation on {}, whose value the earlier version would no longer "
        "find: add a new field instead",
        display_owner(key), after.label);
  return fmt::format("{} has moved the merged field {} to position {}: keep the groups before it",
                     display_owner(key), after.label, after.values.front());
}

/// Describes a harmful change of the values of `key`, or returns "". The text contains the new
/// values, so that the override for one change accepts no other.
std::string describe_changed_values(const catalog_name& key, const catalog_name_use& before,
                                    const catalog_name_use& after, const stored_names& own) {
  if (before.values == after.values) return {};
  const auto list = [&](catalog_name_use use) {
    if (key.part == name_part::plan)
      for (auto& each : use.values) each = display_step(key, each, own);
    return fmt::format("{}", fmt::join(use.values, ", "));
  };
  switch (key.part) {
    case name_part::partitioning:
      return fmt::format(
          "service {} maps sample keys to the partition keys [{}] instead of [{}]: keep "
          "partition_by() unchanged, unless the service has only one partition",
          key.service, list(after), list(before));
    case name_part::reply:
      return fmt::format("{} replies to {} with the type {}: give the reply struct the id {}",
                         display_owner(key), after.label, list(after), list(before));
    case name_part::step:
      return fmt::format("the step \"{}\" of {} is now {}: keep as_final() unchanged",
                         display_step(key, key.name, own), display_owner(key), list(after));
    case name_part::merged_field: return describe_moved_field(key, before, after);
    case name_part::plan:
      // Steps may come and go. Only the order of those that both versions have matters.
      if (common_steps(before.values, after.values) == common_steps(after.values, before.values))
        return {};
      return fmt::format("{} has reordered its steps to [{}]: keep the order [{}]",
                         display_owner(key), list(after), list(before));
    default: return {};
  }
}

}  // namespace

stored_names describe_stored_names(const std::vector<service>& services) {
  stored_names names;
  const auto read_replies = types_with_read_replies(services);
  for (const auto& each : services) {
    names[{each.name()}] = {.values = sample_partition_keys(each),
                            .is_stored = !each.kinds().all().empty()};
    for (const auto& kind : each.kinds().all()) {
      const bool is_built_in =
          kind.name == entities::hidden_kind || kind.name == entities::ordered_kind;
      if (!is_built_in && (kind.has_name || kind.is_used)) add_kind_names(names, each.name(), kind);
    }
    for (const auto& receiver : each.receivers())
      add_receiver_names(names, each.name(), receiver, read_replies);
  }
  return names;
}

std::vector<std::string> supersede_names(stored_names& earlier, const stored_names& own,
                                         const stored_names& known) {
  std::vector<std::string> changes;
  stored_names remaining;
  for (const auto& [key, before] : earlier) {
    if (!before.is_stored) continue;
    const catalog_name owner{key.service, name_part::owner, key.owner};
    std::string change;
    bool remains = true;

    // There are three cases. `remains` says whether the earlier version's entry is still needed.
    // - The program has the name. Its own entry takes over, unless it stores nothing under it.
    // - It has only the name's owner, and so has lost a part, such as a table.
    // - It lacks the owner too.
    if (const auto after = own.find(key); after != own.end()) {
      change = describe_changed_values(key, before, after->second, own);
      remains = !after->second.is_stored;  // The earlier version's messages may still be pending.
    } else if (own.contains(owner)) {
      change = describe_lost_part(key, before, own);
      remains = key.part == name_part::merged_field;  // Records keep a field that `own` lacks.
    } else if (known.contains(owner)) {
      change = describe_lost_owner(owner, known.at(owner), own, known);
    }

    // A changed name leaves the catalog, so that an accepted change is not reported again.
    if (!change.empty())
      changes.push_back(std::move(change));
    else if (remains)
      remaining.emplace(key, before);
  }
  earlier = std::move(remaining);
  return changes;
}

}  // namespace understudy
