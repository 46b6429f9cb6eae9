#include "tests/actors/replication/multi_writer/crdt/vectors/suites.hpp"

#include "tests/actors/replication/multi_writer/crdt/vectors/replica.hpp"

#include <nlohmann/json.hpp>

#include <algorithm>
#include <map>
#include <set>
#include <stdexcept>

namespace understudy::test::vectors {
namespace {

using nlohmann::json;
namespace versions = understudy::crdt;

/// Maps node names to origin ids for the duration of one case.
class origins {
 public:
  versions::origin_id id_of(const std::string& name) {
    return {numbers_.try_emplace(name, numbers_.size() + 1).first->second};
  }
  versions::version_vector vector(const json& numbers) {
    versions::version_vector value;
    for (const auto& [name, number] : numbers.items())
      value.advance_to({id_of(name), number.get<std::uint64_t>()});
    return value;
  }
  json numbers(const versions::version_vector& source) const {
    json value = json::object();
    for (const auto& [name, origin] : numbers_)
      if (const auto last = source[{origin}]; last > 0) value[name] = last;
    return value;
  }

 private:
  std::map<std::string, std::uint64_t> numbers_;
};

std::string order(const std::string& input) {
  const auto pair = json::parse(input);
  origins names;
  const auto one = names.vector(pair.at(0));
  const auto other = names.vector(pair.at(1));
  if (one == other) return "equal";
  if (other.covers(one)) return "before";
  return one.covers(other) ? "after" : "concurrent";
}

std::string merge(const std::string& input) {
  const auto pair = json::parse(input);
  origins names;
  auto both = names.vector(pair.at(0));
  both.merge(names.vector(pair.at(1)));
  return names.numbers(both).dump();
}

class story {
 public:
  std::string run(const json& steps) {
    for (const auto& step : steps) run_step(step);
    return read_.dump();
  }

 private:
  static constexpr std::string_view key = "k";
  using names = std::vector<std::string>;

  void run_step(const json& step) {
    const auto operation = step.at(0).get<std::string>();
    if (operation == "write")
      write({versions::change_kind::put, key, step.at(1).get_ref<const std::string&>(), {}},
            step.at(2), step.at(3), step.at(4));
    else if (operation == "delete")
      write({versions::change_kind::erase, key, {}, {}}, step.at(1), step.at(2), step.at(3));
    else if (operation == "copy")
      at(step.at(2)).sync_from(at(step.at(1)));
    else if (operation == "wipe")
      replicas_.erase(step.at(1).get<std::string>());
    else if (operation == "read" || operation == "read-back")
      read(step.at(1), operation == "read-back");
    else if (operation != "collect" && operation != "note")
      throw std::invalid_argument{"there is no step " + operation};
  }

  replica& at(const std::string& name) {
    return replicas_.try_emplace(name, name, new_origin()).first->second;
  }
  versions::origin_id new_origin() { return {++origins_}; }

  /// Performs a write as a new client, whose causal context contains only the versions that the
  /// step lists.
  void write(const versions::change& value, const std::string& through, const names& copied_to,
             const json& context) {
    auto& first = at(through);
    versions::version_vector seen;
    if (context == "all")
      seen = first.records().applied();
    else if (context != "none")
      for (const auto& each : first.records().siblings_of(key))
        if (std::ranges::count(context, json(each.value)) > 0) seen.advance_to(each.id);
    first.write_for(new_origin(), seen, value, ++now_ms_);
    for (const auto& each : copied_to) at(each).sync_from(first);
  }

  void read(const names& asked, bool writes_back) {
    replica all{"reader", new_origin()};
    for (const auto& each : asked) all.sync_from(at(each));
    std::set<std::string> values;
    for (const auto& each : all.records().siblings_of(key)) values.insert(each.value);
    read_.push_back(values);
    if (writes_back)
      for (const auto& each : asked) at(each).sync_from(all);
  }

  std::map<std::string, replica> replicas_;
  std::uint64_t origins_ = 0;
  std::int64_t now_ms_ = 0;
  json read_ = json::array();
};

std::string run_story(const std::string& input) {
  return story{}.run(json::parse(input));
}

}  // namespace

suite find_suite(std::string_view name, std::string_view input) {
  if (name == "vector.order") return order;
  if (name == "vector.merge") return merge;
  const bool in_steps = input.starts_with('[');  // other stories are written in prose
  return name == "story" && in_steps ? run_story : nullptr;
}

std::string run_suite(suite with, const std::string& input, const std::string& expected) {
  try {
    const auto got = with(input);
    const auto same = [&] {  // compares both results as JSON
      const auto a = json::parse(got, nullptr, false);
      return !a.is_discarded() && a == json::parse(expected, nullptr, false);
    };
    return got == expected || same() ? "" : "want " + expected + ", got " + got;
  } catch (const std::exception& e) {
    return std::string{"cannot be run: "} + e.what();
  }
}

}  // namespace understudy::test::vectors
