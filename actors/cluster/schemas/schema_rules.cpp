// The comparison is built from the bottom up:
//
// 1. field_change() and number_change() compare one field. Its *ordinal* is the number after the
//    `@`.
// 2. compare_layouts() compares one stored type, with all its nested types.
// 3. compare_with_catalog() compares a program with each version in the catalog.
//
// The catalog *lists* a version if it has an entry with that version's fingerprint. An entry whose
// fingerprint is 0 lists no version, and only keeps the types to which stored data may still
// conform.

#include "actors/cluster/schemas/schema_rules.hpp"

#include "runtime/core/strings.hpp"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <deque>
#include <set>

namespace understudy {

namespace {

constexpr std::size_t listed_changes_max = 5;

/// How the program's version of one stored type differs from a version in the catalog.
struct type_difference {
  std::string change = {};    ///< The first incompatible change, or empty.
  bool lacks_fields = false;  ///< True if the catalog's version has fields that the program lacks.
};

std::string display_type(const program_schemas& program, const field_layout& field) {
  if (field.layout == field_layout::no_layout) return field.type;
  const auto& name = program.layouts[field.layout].name;
  return field.type == "List" ? "List(" + name + ")" : field.type + " " + name;
}

std::string display_version(const program_schemas& program) {
  return program.version.empty() ? "an earlier version" : "version " + program.version;
}

/// Describes an incompatible change between two fields with the same ordinal, or returns "".
std::string field_change(const program_schemas& stored, const field_layout& before,
                         const program_schemas& own, const field_layout& after) {
  const auto or_none = [](const std::string& text) { return text.empty() ? "none" : text; };
  if (before.type != after.type)
    return fmt::format("has changed its type from {} to {}", display_type(stored, before),
                       display_type(own, after));
  if (before.default_value != after.default_value)
    return fmt::format("has changed its default from {} to {}", or_none(before.default_value),
                       or_none(after.default_value));
  if (before.union_case != after.union_case) return "has moved into, out of or within a union";
  return before.offset == after.offset ? "" : "has moved within its struct";
}

/// Returns the name of a field without its groups.
std::string_view ungrouped_name(const field_layout& field) {
  return std::string_view{field.name}.substr(field.name.rfind('.') + 1);
}

/// Returns the ordinal that the field `current` of the layout `after` has in `before`, or nullopt.
/// Also finds a field whose groups have changed, unless its name has stayed at one of the ordinals.
std::optional<std::uint16_t> former_ordinal(const type_layout& before, const type_layout& after,
                                            std::uint16_t current) {
  const auto& field = after.fields.at(current);
  // The full name is the best evidence.
  for (const auto& [ordinal, old] : before.fields)
    if (old.name == field.name) return ordinal;

  // A field that has kept its name and ordinal has only moved between groups.
  if (const auto old = before.fields.find(current);
      old != before.fields.end() && ungrouped_name(old->second) == ungrouped_name(field))
    return current;

  // Otherwise look for the name at an ordinal that has lost it.
  for (const auto& [ordinal, old] : before.fields) {
    const auto now = after.fields.find(ordinal);
    const bool has_kept_name =
        now != after.fields.end() && ungrouped_name(now->second) == ungrouped_name(old);
    if (ungrouped_name(old) == ungrouped_name(field) && !has_kept_name) return ordinal;
  }
  return std::nullopt;
}

/// Returns true if `later` has retired the field `from` of `earlier` under a new name, and has
/// given the old name to a new field `to` of another type. That is the proper way to change a type:
/// `id @0 :Int32` becomes `oldId @0 :Int32` and `id @1 :Text`.
bool is_replacement(const type_layout& earlier, const type_layout& later, std::uint16_t from,
                    std::uint16_t to) {
  if (earlier.fields.contains(to) || !later.fields.contains(from)) return false;
  const auto& retired = later.fields.at(from);
  const auto& successor = later.fields.at(to);
  return retired.type != successor.type || retired.layout != successor.layout;
}

/// Returns true if `after` goes back to the time before a replacement, as in a rollback.
///
/// By the layouts alone, that step looks like the mistake of deleting the field `to` and
/// renumbering the field `from`. The name of the field `to` tells the two apart, because a retired
/// name contains the original one: `oldId` was `id`, but `debt` never was `credit`.
bool undoes_replacement(const type_layout& before, const type_layout& after, std::uint16_t from,
                        std::uint16_t to) {
  if (!is_replacement(after, before, to, from)) return false;
  const auto lowercase_name = [to](const type_layout& type) {
    return to_lower(ungrouped_name(type.fields.at(to)));
  };
  return lowercase_name(before).find(lowercase_name(after)) != std::string::npos;
}

/// Describes how the name at `ordinal` of `after` has changed its number, or returns "".
///
/// Ordinals must have no gaps, so whoever inserts or deletes a field is tempted to renumber the
/// rest. Stored values would then be read as other fields. If those have the same type, the layout
/// stays the same, and only the names reveal the mistake.
std::string number_change(const type_layout& before, const type_layout& after,
                          std::uint16_t ordinal) {
  const auto former = former_ordinal(before, after, ordinal);
  if (!former || *former == ordinal || is_replacement(before, after, *former, ordinal) ||
      undoes_replacement(before, after, *former, ordinal))
    return {};
  return fmt::format("has changed its number from @{}", *former);
}

/// Compares two layouts and their nested layouts, breadth first. Types may be recursive.
type_difference compare_layouts(const program_schemas& stored, std::uint32_t stored_root,
                                const program_schemas& own, std::uint32_t own_root) {
  type_difference found;
  using index_pair = std::pair<std::uint32_t, std::uint32_t>;
  std::set<index_pair> seen{{stored_root, own_root}};
  std::deque<std::pair<index_pair, std::string>> waiting{
      {{stored_root, own_root}, own.layouts[own_root].name}};
  for (; !waiting.empty(); waiting.pop_front()) {
    const auto& [indexes, path] = waiting.front();
    const auto& before = stored.layouts[indexes.first];
    const auto& after = own.layouts[indexes.second];
    if (after.fields.size() < before.fields.size()) found.lacks_fields = true;
    for (const auto& [ordinal, field] : after.fields) {
      const auto old = before.fields.find(ordinal);
      const bool is_new = old == before.fields.end();
      const auto name = field.name.empty() ? path : path + "." + field.name;
      auto change = is_new ? "" : field_change(stored, old->second, own, field);
      if (change.empty()) change = number_change(before, after, ordinal);
      if (!change.empty())
        return {field.name.empty() ? fmt::format("{} {}", name, change)
                                   : fmt::format("{} @{} {}", name, ordinal, change)};
      if (is_new) continue;

      // Queue each pair of nested layouts once, which ends the recursion of a recursive type.
      const index_pair nested{old->second.layout, field.layout};
      if (nested.first == field_layout::no_layout || nested.second == field_layout::no_layout)
        continue;
      const bool is_unseen = seen.insert(nested).second;
      if (is_unseen) waiting.emplace_back(nested, field.type == "List" ? name + "[]" : name);
    }
  }
  return found;
}

/// Removes the layouts that no stored type of `program` uses.
void remove_unused_layouts(program_schemas& program) {
  std::vector<type_layout> kept;
  std::map<std::uint32_t, std::uint32_t> new_indexes;
  std::deque<std::uint32_t> waiting;

  // Gives a layout its new index at the first visit, and rewrites the reference to it.
  const auto keep = [&](std::uint32_t& index) {
    if (index == field_layout::no_layout) return;
    const auto [entry, is_new] =
        new_indexes.emplace(index, static_cast<std::uint32_t>(new_indexes.size()));
    if (is_new) waiting.push_back(index);
    index = entry->second;
  };

  // Copy the layouts breadth first, which is the order of their new indexes.
  for (auto& [key, index] : program.types) keep(index);
  while (!waiting.empty()) {
    auto& layout = kept.emplace_back(program.layouts[waiting.front()]);
    for (auto& [ordinal, field] : layout.fields) keep(field.layout);
    waiting.pop_front();
  }
  program.layouts = std::move(kept);
}

/// The result of comparing a program with all versions in a catalog.
struct catalog_comparison {
  schema_catalog remaining;  ///< The catalog without the types that the program would replace.
  bool is_covered = false;   ///< True if the catalog already lists the program.
};

/// The words of a refusal, which depend on the way by which the program reaches the data.
struct refusal_wording {
  std::string_view problem;
  std::string_view remedy;  ///< The option and its value follow.
};
constexpr refusal_wording refused_start{
    "this program cannot read the cluster's data",
    "undo the change (a changed field needs a new number), or, if no such data remains, start"};
constexpr refusal_wording refused_restore{
    "the program cannot read the backup's data",
    "use the version that has stored the data, or, if the backup has no such data, restore"};

/// Returns an error unless `accepted` has the id of `changes`, which maps each incompatible change
/// to the version that has stored the type.
status require_acceptance(const std::map<std::string, std::string>& changes,
                          std::string_view accepted, const refusal_wording& wording) {
  // The id is a hash of all changes, although the error lists only the first few.
  std::uint64_t hash = 0;
  std::string list;
  for (std::size_t count = 0; const auto& [change, version] : changes) {
    hash = XXH3_64bits_withSeed(change.data(), change.size(), hash);
    ++count;
    if (count <= listed_changes_max) list += fmt::format("{} (stored by {}); ", change, version);
  }
  const auto id = fmt::format("{:08x}", hash >> 32);

  // `accepted` may list several ids, separated by commas.
  const bool is_accepted = fmt::format(",{},", accepted).find(',' + id + ',') != std::string::npos;
  if (changes.empty() || is_accepted) return done{};
  if (changes.size() > listed_changes_max)
    list += fmt::format("and {} more; ", changes.size() - listed_changes_max);
  return failure{errc::invalid_config, fmt::format("{}: {}{} with --accept-schema-change {}",
                                                   wording.problem, list, wording.remedy, id)};
}

/// Compares the program `own` with the encoded catalog `bytes`. Fails if they are incompatible,
/// unless `accepted` names the changes.
result<catalog_comparison> compare_with_catalog(std::string_view bytes, const program_schemas& own,
                                                std::string_view accepted,
                                                const refusal_wording& wording) {
  auto catalog = decode_catalog(bytes);
  if (!catalog) return catalog.error();

  // A listed version has been compared with all others before.
  if (own.fingerprint != 0 &&
      std::ranges::count(*catalog, own.fingerprint, &program_schemas::fingerprint) > 0)
    return catalog_comparison{.remaining = {}, .is_covered = true};

  // Compare the names and the types with those of each earlier version.
  stored_names known;
  for (const auto& stored : *catalog) known.insert(stored.names.begin(), stored.names.end());
  std::map<std::string, std::string> changes;
  for (auto& stored : *catalog) {
    for (const auto& change : supersede_names(stored.names, own.names, known))
      changes[change] = display_version(stored);
    for (const auto& [key, own_layout] : own.types) {
      const auto old = stored.types.find(key);
      if (old == stored.types.end()) continue;
      const auto found = compare_layouts(stored, old->second, own, own_layout);
      if (!found.change.empty())
        changes[fmt::format("in {} of service {}, {}", key.role, key.service, found.change)] =
            display_version(stored);
      // The catalog forgets an earlier type only if the program has all of its fields.
      if (!found.lacks_fields) stored.types.erase(old);
    }
  }
  if (const auto allowed = require_acceptance(changes, accepted, wording); !allowed)
    return allowed.error();

  // After an accepted change, the earlier versions may misread the data, and lose their listing.
  if (!changes.empty())
    for (auto& stored : *catalog) stored.fingerprint = 0;
  return catalog_comparison{std::move(*catalog)};
}

/// Encodes `catalog` without the versions and layouts that have no use any more. Forgets the oldest
/// versions beyond catalog_bytes_max.
result<std::string> encode_compactly(schema_catalog catalog) {
  std::erase_if(catalog, [](const program_schemas& each) {
    return each.types.empty() && each.names.empty() && each.fingerprint == 0;
  });
  if (catalog.empty()) return std::string{};
  for (auto& each : catalog) remove_unused_layouts(each);
  while (!catalog.empty()) {
    if (auto bytes = encode_catalog(catalog); bytes.size() <= catalog_bytes_max) return bytes;
    catalog.erase(catalog.begin());
  }
  return failure{errc::invalid_config,
                 "the schemas of the program's stored types exceed 1 MiB; use fewer types"};
}

result<std::string> add_program(std::string_view catalog, const program_schemas& own,
                                std::string_view accepted, const refusal_wording& wording) {
  auto compared = compare_with_catalog(catalog, own, accepted, wording);
  if (!compared) return compared.error();
  if (compared->is_covered) return std::string{catalog};
  compared->remaining.push_back(own);
  return encode_compactly(std::move(compared->remaining));
}

/// Erases the types and names of each service for which `is_erased` returns true.
template <class Predicate>
void erase_services(schema_catalog& catalog, Predicate is_erased) {
  const auto belongs_to_one = [&](const auto& entry) { return is_erased(entry.first.service); };
  for (auto& each : catalog) {
    std::erase_if(each.types, belongs_to_one);
    std::erase_if(each.names, belongs_to_one);
  }
}

}  // namespace

result<bool> check_schemas(std::string_view catalog, const program_schemas& own,
                           std::string_view accepted) {
  auto compared = compare_with_catalog(catalog, own, accepted, refused_start);
  if (!compared) return compared.error();
  return compared->is_covered;
}

result<std::string> add_schemas(std::string_view catalog, const program_schemas& own,
                                std::string_view accepted) {
  return add_program(catalog, own, accepted, refused_start);
}

result<std::string> add_versions(std::string_view catalog,
                                 const std::vector<program_schemas>& versions,
                                 std::string_view accepted) {
  // Add the versions that have run before the last one, in order. If the catalog lists one of them
  // already, those before it are superseded, so the result starts over. One that is incompatible is
  // skipped.
  std::string next{catalog};
  for (std::size_t i = 0; i + 1 < versions.size(); ++i) {
    if (const auto is_listed = check_schemas(catalog, versions[i]); is_listed && *is_listed)
      next = catalog;
    else if (auto added = add_schemas(next, versions[i], accepted))
      next = std::move(*added);
  }
  const auto& own = versions.back();
  auto complete = add_schemas(next, own, accepted);
  if (complete) return complete;

  // The last version is refused, and the error ends with the id that would accept the changes. But
  // `run` also checks the program against the catalog alone. If that check passes only thanks to
  // `accepted`, the operator must keep that id too, so the error lists both.
  const bool needs_given_id = !check_schemas(catalog, own) && check_schemas(catalog, own, accepted);
  if (!needs_given_id) return complete;
  return failure{complete.error().code, fmt::format("{},{}", complete.error().text, accepted)};
}

result<std::string> select_services(std::string_view catalog,
                                    const std::set<std::string>& services) {
  auto selected = decode_catalog(catalog);
  if (!selected) return selected.error();
  erase_services(*selected, [&](const std::string& name) { return !services.contains(name); });
  return encode_compactly(std::move(*selected));
}

result<std::string> forget_service(std::string_view catalog, const std::string& service) {
  auto next = decode_catalog(catalog);
  if (!next) return next.error();
  const auto belongs_to_service = [&](const auto& entry) { return entry.first.service == service; };
  for (auto& each : *next)
    if (std::ranges::any_of(each.types, belongs_to_service) ||
        std::ranges::any_of(each.names, belongs_to_service))
      each.fingerprint = 0;
  erase_services(*next, [&](const std::string& name) { return name == service; });
  return encode_compactly(std::move(*next));
}

result<std::string> add_schemas_to_backup(std::string_view catalog, const program_schemas& own,
                                          std::string_view accepted) {
  return add_program(catalog, own, accepted, refused_restore);
}

result<std::string> adopt_restored_catalog(std::string_view catalog, catalog_update restored) {
  auto next = decode_catalog(catalog);
  if (!next) return next.error();

  // Each service keeps the types of the side from which its data comes.
  const auto& services = restored.restored_services;
  erase_services(*next, [&](const std::string& name) { return services.contains(name); });
  erase_services(restored.versions,
                 [&](const std::string& name) { return !services.contains(name); });
  // A version that only the backup lists has never been compared with the other services' data.
  if (std::ranges::any_of(*next, [](const program_schemas& each) { return !each.types.empty(); }))
    for (auto& each : restored.versions)
      if (std::ranges::count(*next, each.fingerprint, &program_schemas::fingerprint) == 0)
        each.fingerprint = 0;

  // Likewise, the cluster's versions have not been compared with the backup's data. Those that both
  // list stay listed through the backup's entries.
  for (auto& each : *next) each.fingerprint = 0;
  next->insert(next->end(), restored.versions.begin(), restored.versions.end());
  return encode_compactly(std::move(*next));
}

}  // namespace understudy
