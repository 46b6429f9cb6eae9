#include "runtime/service/record_kinds.hpp"

#include <algorithm>
#include <stdexcept>

namespace us {

namespace {

/// Before and after a kind's name: no text that people use as a key begins so.
constexpr char name_delimiter = '\0';

}  // namespace

record_kinds::kind& record_kinds::of(capnp::StructSchema type) {
  const auto at = std::ranges::find(all_, type, &kind::type);
  return at != all_.end() ? *at : all_.emplace_back(kind{type});
}

const record_kinds::kind* record_kinds::find(std::uint64_t type) const {
  const auto at =
      std::ranges::find(all_, type, [](const kind& each) { return each.type.getProto().getId(); });
  return at == all_.end() ? nullptr : &*at;
}

void record_kinds::name(capnp::StructSchema type, std::string name) {
  auto& named = of(type);
  named.name = std::move(name);
  named.named = true;
}

std::string record_kinds::kind::prefix() const {
  return name.empty() ? std::string{} : name_delimiter + name + name_delimiter;
}

std::string record_kinds::mistake() const {
  const kind* plain = nullptr;
  for (const auto& each : all_) {
    const auto same = [&](const kind& other) {
      return &other != &each && !each.name.empty() && other.name == each.name;
    };
    if (const auto other = std::ranges::find_if(all_, same); other != all_.end())
      return "the records " + each.shown() + " and " + other->shown() + " are both named \"" +
             each.name + "\": give each a name of its own with kind()";
    if (each.named || !each.used) continue;
    if (plain != nullptr)
      return "the records " + plain->shown() + " and " + each.shown() +
             " have the same keys and would read each other's bytes: give the one that has no data "
             "yet keys of its own, as with kind<" +
             each.shown() + ">(\"a name\")";
    plain = &each;
  }
  return {};
}

std::string kind_view::whole(std::string_view key) const {
  if (prefix_.empty() && key.starts_with(name_delimiter))
    throw std::invalid_argument{"a key that begins with a zero byte belongs to a named kind"};
  return prefix_ + std::string{key};
}

bool kind_view::has(std::string_view whole) const {
  return prefix_.empty() ? !whole.starts_with(name_delimiter) : whole.starts_with(prefix_);
}

std::uint32_t kind_view::scan(std::uint32_t from, scan_budget& budget, const record_callback& f) {
  return all_.scan(from, budget, [&](std::string_view key, std::string_view bytes) {
    if (has(key)) f(key.substr(prefix_.size()), bytes);
  });
}

void kind_view::scan_all(const record_callback& f) {
  std::uint32_t next = 0;
  do {
    scan_budget budget;
    next = scan(next, budget, f);
  } while (next != 0);
}

std::uint64_t kind_view::size() {
  std::uint64_t count = 0;
  scan_all([&](std::string_view, std::string_view) { ++count; });
  return count;
}

void kind_view::clear() {
  std::vector<std::string> keys;
  scan_all([&](std::string_view key, std::string_view) { keys.emplace_back(key); });
  for (const auto& key : keys) erase(key);
}

}  // namespace us
