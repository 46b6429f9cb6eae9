#include "runtime/cluster/schema_rules.hpp"

#include "runtime/mutants.hpp"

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
  std::string change = {};  ///< The first incompatible change, or empty.
  bool lacks_fields = false;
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

/// Describes the move of `name` from an ordinal that both layouts have, or returns "". Without this
/// rule, two fields of the same type, or two enumerants, could swap their numbers unnoticed.
std::string number_change(const type_layout& before, const type_layout& after,
                          const std::string& name) {
  for (const auto& [ordinal, field] : before.fields)
    if (field.name == name && after.fields.contains(ordinal))
      return fmt::format("has changed its number from @{}", ordinal);
  return {};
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
    found.lacks_fields |= after.fields.size() < before.fields.size();
    for (const auto& [ordinal, field] : after.fields) {
      const auto old = before.fields.find(ordinal);
      if (old == before.fields.end()) continue;
      const auto name = field.name.empty() ? path : path + "." + field.name;
      auto change = field_change(stored, old->second, own, field);
      if (change.empty() && field.name != old->second.name)
        change = number_change(before, after, field.name);
      if (!change.empty())
        return {field.name.empty() ? fmt::format("{} {}", name, change)
                                   : fmt::format("{} @{} {}", name, ordinal, change)};
      const index_pair nested{old->second.layout, field.layout};
      if (std::max(nested.first, nested.second) != field_layout::no_layout &&
          seen.insert(nested).second)
        waiting.emplace_back(nested, field.type == "List" ? name + "[]" : name);
    }
  }
  return found;
}

/// Removes the layouts that no stored type of `program` uses.
void remove_unused_layouts(program_schemas& program) {
  std::vector<type_layout> kept;
  std::map<std::uint32_t, std::uint32_t> new_indexes;
  std::deque<std::uint32_t> waiting;
  const auto keep = [&](std::uint32_t& index) {
    if (index == field_layout::no_layout) return;
    const auto [entry, is_new] =
        new_indexes.emplace(index, static_cast<std::uint32_t>(new_indexes.size()));
    if (is_new) waiting.push_back(index);
    index = entry->second;
  };
  for (auto& [key, index] : program.types) keep(index);
  for (; !waiting.empty(); waiting.pop_front())
    for (auto& [ordinal, field] : kept.emplace_back(program.layouts[waiting.front()]).fields)
      keep(field.layout);
  program.layouts = std::move(kept);
}

/// The result of comparing a program with all versions in a catalog.
struct catalog_comparison {
  schema_catalog remaining;  ///< The catalog without the types that the program would replace.
  bool is_covered = false;   ///< True if the catalog already lists the program.
};

/// Returns an error unless `accepted` has the id of `changes`, which maps each incompatible change
/// to the version that has stored the type.
status require_acceptance(const std::map<std::string, std::string>& changes,
                          std::string_view accepted) {
  std::uint64_t hash = 0;
  std::string list;
  for (std::size_t count = 0; const auto& [change, version] : changes) {
    hash = XXH3_64bits_withSeed(change.data(), change.size(), hash);
    if (++count <= listed_changes_max) list += fmt::format("{} (stored by {}); ", change, version);
  }
  const auto id = fmt::format("{:08x}", hash >> 32);
  if (changes.empty() || fmt::format(",{},", accepted).find(',' + id + ',') != std::string::npos)
    return done{};
  if (changes.size() > listed_changes_max)
    list += fmt::format("and {} more; ", changes.size() - listed_changes_max);
  return failure{errc::invalid_config,
                 fmt::format("this program cannot read the cluster's data: {}undo the change (a "
                             "changed field needs a new number), or, if no such data "
                             "remains, start with --accept-schema-change {}",
                             list, id)};
}

result<catalog_comparison> compare_with_catalog(std::string_view bytes, const program_schemas& own,
                                                std::string_view accepted) {
  auto catalog = decode_catalog(bytes);
  if (!catalog) return catalog.error();
  if (own.fingerprint != 0 &&
      std::ranges::count(*catalog, own.fingerprint, &program_schemas::fingerprint) > 0)
    return catalog_comparison{{}, true};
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
      if (!found.lacks_fields || mutant(bug::rolled_back_schema_forgotten)) stored.types.erase(old);
    }
  }
  if (const auto allowed = require_acceptance(changes, accepted); !allowed) return allowed.error();
  if (!changes.empty())
    for (auto& stored : *catalog) stored.fingerprint = 0;
  return catalog_comparison{std::move(*catalog)};
}

}  // namespace

result<bool> check_schemas(std::string_view catalog, const program_schemas& own,
                           std::string_view accepted) {
  auto compared = compare_with_catalog(catalog, own, accepted);
  if (!compared) return compared.error();
  return compared->is_covered;
}

result<std::string> add_schemas(std::string_view catalog, const program_schemas& own,
                                std::string_view accepted) {
  auto compared = compare_with_catalog(catalog, own, accepted);
  if (!compared) return compared.error();
  if (compared->is_covered) return std::string{catalog};
  auto& next = compared->remaining;
  std::erase_if(next, [](const program_schemas& each) {
    return each.types.empty() && each.names.empty() && each.fingerprint == 0;
  });
  for (auto& each : next) remove_unused_layouts(each);
  for (next.push_back(own); !next.empty(); next.erase(next.begin()))
    if (auto bytes = encode_catalog(next); bytes.size() <= catalog_bytes_max) return bytes;
  return failure{errc::invalid_config,
                 "the schemas of the program's stored types exceed 1 MiB; use fewer types"};
}

result<std::string> add_versions(std::string_view catalog,
                                 const std::vector<program_schemas>& versions,
                                 std::string_view accepted) {
  std::string next{catalog};
  for (std::size_t i = 0; i + 1 < versions.size(); ++i) {
    if (const auto is_listed = check_schemas(catalog, versions[i]); is_listed && *is_listed)
      next = catalog;
    else if (auto added = add_schemas(next, versions[i], accepted))
      next = std::move(*added);
  }
  const auto& own = versions.back();
  auto complete = add_schemas(next, own, accepted);
  if (complete || check_schemas(catalog, own) || !check_schemas(catalog, own, accepted))
    return complete;
  // `run` first checks the catalog alone, so the operator must also keep the id for that check.
  return failure{complete.error().code, fmt::format("{},{}", complete.error().text, accepted)};
}

}  // namespace understudy
