#include "runtime/core/records/record_kinds.hpp"

#include <understudy/service.hpp>

#include "runtime/core/records/key_set.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Encloses a kind's name in a stored key. Ordinary text keys never start with a zero byte.
constexpr char name_delimiter = '\0';

}  // namespace

record_kinds::kind& record_kinds::find_or_add(capnp::StructSchema type) {
  const auto it = std::ranges::find(kinds_, type, &kind::type);
  return it != kinds_.end() ? *it : kinds_.emplace_back(kind{type});
}

const record_kinds::kind* record_kinds::find(std::uint64_t type) const {
  const auto it = std::ranges::find(kinds_, type,
                                    [](const kind& each) { return each.type.getProto().getId(); });
  return it == kinds_.end() ? nullptr : &*it;
}

void record_kinds::set_name(capnp::StructSchema type, std::string name) {
  auto& entry = find_or_add(type);
  entry.name = std::move(name);
  entry.has_name = true;
}

void record_kinds::add_name(capnp::StructSchema type, std::string name) {
  // A copy, because adding an entry may move the others.
  const auto first = find_or_add(type);
  if (first.has_name)
    kinds_.push_back(
        {.type = type, .name = std::move(name), .has_name = true, .merge = first.merge});
  else
    set_name(type, std::move(name));
}

void record_kinds::set_merge(capnp::StructSchema type, const record_merger& function) {
  // After add_name(), a type has one entry for each of its names, and all of them merge alike.
  (void)find_or_add(type);
  for (auto& each : kinds_)
    if (each.type == type) each.merge = function;
}

bool record_kinds::is_last_write_wins(capnp::StructSchema type) const {
  return std::ranges::count(last_write_wins_, type) > 0;
}

std::string kind_prefix(std::string_view name) {
  return stored_key_in_kind(name, {});
}

std::string stored_key_in_kind(std::string_view name, std::string_view key) {
  const auto prefix_size = name.size() + 2;
  std::string stored(prefix_size + key.size(), name_delimiter);
  name.copy(stored.data() + 1, name.size());
  key.copy(stored.data() + prefix_size, key.size());
  return stored;
}

std::string record_kinds::kind::prefix() const {
  return name.empty() ? std::string{} : kind_prefix(name);
}

status record_kinds::validate() const {
  const kind* plain = nullptr;
  for (const auto& each : kinds_) {
    // Two kinds with one name would have the same prefix.
    const auto has_same_name = [&](const kind& other) {
      return &other != &each && !each.name.empty() && other.name == each.name;
    };
    if (const auto other = std::ranges::find_if(kinds_, has_same_name); other != kinds_.end())
      return failure{errc::invalid_config, "the records " + each.display_name() + " and " +
                                               other->display_name() + " are both named \"" +
                                               each.name +
                                               "\": give each type a unique name with kind()"};

    // Only one kind may lack a prefix, unless the service has chosen the empty name on purpose.
    if (each.has_name || !each.is_used) continue;
    if (plain != nullptr)
      return failure{
          errc::invalid_config,
          "the records " + plain->display_name() + " and " + each.display_name() +
              " have the same keys and would read each other's bytes: give the type that has no "
              "data yet its own key namespace, for example with kind<" +
              each.display_name() + ">(\"a name\")"};
    plain = &each;
  }
  return done{};
}

record_kinds::parsed_key record_kinds::parse_key(std::string_view stored_key) const {
  const auto is_named = [](const kind& each) { return !each.name.empty(); };
  // In a service without named kinds, such as kv, a key may start with any byte.
  if (!stored_key.starts_with(name_delimiter) || std::ranges::none_of(kinds_, is_named))
    return {{}, stored_key};

  // The key has the form "\0NAME\0KEY".
  const auto name_end = stored_key.find(name_delimiter, 1);
  if (name_end == std::string_view::npos) return {{}, stored_key};
  return {stored_key.substr(1, name_end - 1), stored_key.substr(name_end + 1)};
}

std::string record_kinds::display_key(std::string_view stored_key) const {
  const auto [kind_name, key] = parse_key(stored_key);
  return kind_name.empty() ? escape_key(key) : escape_key(kind_name) + "[" + escape_key(key) + "]";
}

std::string kind_view::full_key(std::string_view key) const {
  // Such a key could reach a record of a named kind.
  if (prefix_.empty() && key.starts_with(name_delimiter))
    throw rejected{"keys that begin with a zero byte are reserved for named record kinds"};
  return prefix_ + std::string{key};
}

bool kind_view::owns_key(std::string_view prefix, std::string_view stored_key) {
  return prefix.empty() ? !stored_key.starts_with(name_delimiter) : stored_key.starts_with(prefix);
}

std::uint32_t kind_view::scan(std::uint32_t cursor, scan_budget& budget, const record_callback& f) {
  budget.limit_values_to(std::bind_front(&kind_view::owns_key, prefix_));
  return base_.scan(cursor, budget, [&](std::string_view key, std::string_view bytes) {
    if (owns_key(prefix_, key)) f(key.substr(prefix_.size()), bytes);
  });
}

void kind_view::for_each_key(const std::function<void(std::string_view)>& f) {
  // The scan is complete when its cursor returns to 0.
  std::uint32_t next = 0;
  do {
    scan_budget budget;
    budget.skip_values();
    next = base_.scan(next, budget, [&](std::string_view key, std::string_view) {
      if (owns_key(prefix_, key)) f(key.substr(prefix_.size()));
    });
  } while (next != 0);
}

std::uint64_t kind_view::size() {
  std::uint64_t count = 0;
  for_each_key([&](std::string_view) { ++count; });
  return count;
}

void kind_view::clear() {
  // Collect the keys first, so that no record is erased during the scan.
  std::vector<std::string> keys;
  for_each_key([&](std::string_view key) { keys.emplace_back(key); });
  for (const auto& key : keys) erase(key);
}

}  // namespace understudy
