#include "apps/kv/commands/placing.hpp"

#include "apps/kv/commands/call.hpp"
#include "apps/kv/commands/numbers.hpp"
#include "runtime/service/service.hpp"
#include "runtime/state/state.hpp"

#include <algorithm>
#include <atomic>

namespace kv {

namespace {

using replies = std::vector<Reply::Reader>;

/// An error of one partition is the command's.
bool take_error(const replies& each, Reply::Builder into) {
  const auto failed =
      std::ranges::find_if(each, [](Reply::Reader reply) { return reply.isError(); });
  if (failed == each.end()) return false;
  into.setError(failed->getError());
  return true;
}

void add_up(const replies& each, Reply::Builder into) {
  if (take_error(each, into)) return;
  std::int64_t sum = 0;
  for (auto reply : each) sum += reply.getInteger();
  into.setInteger(sum);
}

void all_ok(const replies& each, Reply::Builder into) {
  if (!take_error(each, into)) into.setOk();
}

void one_of(const replies& each, Reply::Builder into) {
  static std::atomic<std::size_t> calls{0};
  if (take_error(each, into)) return;
  const auto rotation = calls.fetch_add(1, std::memory_order_relaxed);
  for (std::size_t i = 0; i < each.size(); ++i)
    if (const auto reply = each[(rotation + i) % each.size()]; reply.isBulk())
      return into.setBulk(reply.getBulk());
  into.setNil();
}

void join(const replies& each, Reply::Builder into) {
  if (take_error(each, into)) return;
  unsigned count = 0;
  std::size_t bytes = 0;
  for (auto reply : each) {
    count += reply.getArray().size();
    for (auto key : reply.getArray()) bytes += key.getBulk().size() + 24;
  }
  if (bytes > limits::reply_bytes) return into.setError(text::reply_too_long);
  auto all = into.initArray(count);
  unsigned at = 0;
  for (auto reply : each)
    for (auto key : reply.getArray()) all[at++].setBulk(key.getBulk());
}

}  // namespace

std::string_view hash_tag(std::string_view key) {
  const auto open = key.find('{');
  if (open == std::string_view::npos) return key;
  const auto close = key.find('}', open + 1);
  if (close == std::string_view::npos || close == open + 1) return key;
  return key.substr(open + 1, close - open - 1);
}

us::key_set touched_by(std::span<const std::string_view> arguments) {
  const auto* what = arguments.empty() ? nullptr : find_command(arguments[0]);
  // What is wrong with it is said by whoever executes it: any partition.
  if (what == nullptr || what->run == nullptr || !what->takes(arguments.size())) return {};
  if (what->name == "scan")
    return {.partition = parse_cursor(arguments[1]).value_or(0) / us::state::slot_count};
  if (what->name == "dbsize") return us::all_partitions<Reply>(add_up);
  if (what->name == "randomkey") return us::all_partitions<Reply>(one_of);
  if (what->name == "keys") return us::all_partitions<Reply>(join);
  if (what->first_key == 0) return us::all_partitions<Reply>(all_ok);
  us::key_set records;
  const auto count = static_cast<int>(arguments.size());
  const int last = what->last_key_in(arguments);
  for (int i = what->first_key; i <= last && i < count; i += what->key_step)
    records.keys.emplace_back(arguments[static_cast<std::size_t>(i)]);
  return records;
}

us::request_route place_of(std::span<const std::string_view> arguments, std::uint32_t partitions) {
  if (partitions <= 1) return {};
  return us::route_of(touched_by(arguments), partitions, hash_tag);
}

bool later_writes::add_before(std::span<const std::string_view> arguments) {
  const auto keys = touched_by(arguments).keys;
  const bool written =
      all_ || (keys.empty() && !keys_.empty()) ||
      std::ranges::any_of(keys, [this](const auto& key) { return keys_.contains(key); });
  const auto* what = find_command(arguments[0]);
  if (what != nullptr && (what->flags & command::readonly) != 0) return written;
  all_ = all_ || keys.empty();
  keys_.insert(keys.begin(), keys.end());
  return written;
}

}  // namespace kv
