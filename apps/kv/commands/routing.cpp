#include "apps/kv/commands/routing.hpp"

#include <understudy/record.hpp>
#include <understudy/service.hpp>

#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/commands/numbers.hpp"

#include <algorithm>
#include <atomic>

namespace kv {

namespace {

using reply_list = std::vector<Reply::Reader>;

/// Copies the first error among the partitions' replies to `out`. Returns false if no reply is an
/// error.
bool propagate_error(const reply_list& replies, Reply::Builder out) {
  const auto failed =
      std::ranges::find_if(replies, [](Reply::Reader reply) { return reply.isError(); });
  if (failed == replies.end()) return false;
  out.setError(failed->getError());
  return true;
}

void merge_sum(const reply_list& replies, Reply::Builder out) {
  if (propagate_error(replies, out)) return;
  std::int64_t sum = 0;
  for (auto reply : replies) sum += reply.getInteger();
  out.setInteger(sum);
}

void merge_ok(const reply_list& replies, Reply::Builder out) {
  if (!propagate_error(replies, out)) out.setOk();
}

void merge_pick_one(const reply_list& replies, Reply::Builder out) {
  static std::atomic<std::size_t> calls{0};
  if (propagate_error(replies, out)) return;
  const auto rotation = calls.fetch_add(1, std::memory_order_relaxed);
  for (std::size_t i = 0; i < replies.size(); ++i)
    if (const auto reply = replies[(rotation + i) % replies.size()]; reply.isBulk())
      return out.setBulk(reply.getBulk());
  out.setNil();
}

void merge_concatenate(const reply_list& replies, Reply::Builder out) {
  if (propagate_error(replies, out)) return;
  unsigned count = 0;
  std::size_t bytes = 0;
  for (auto reply : replies) {
    count += reply.getArray().size();
    for (auto key : reply.getArray()) bytes += key.getBulk().size() + 24;
  }
  if (bytes > limits::reply_bytes) return out.setError(text::reply_too_long);
  auto merged = out.initArray(count);
  unsigned index = 0;
  for (auto reply : replies)
    for (auto key : reply.getArray()) merged[index++].setBulk(key.getBulk());
}

}  // namespace

namespace routes {

understudy::key_set by_cursor(std::span<const std::string_view> arguments) {
  // An invalid cursor goes to partition 0, which then replies with the error.
  return {.partition = parse_cursor(arguments[1]).value_or(0) / understudy::slots_per_partition};
}

understudy::key_set all_with_sum(std::span<const std::string_view>) {
  return understudy::all_partitions<Reply>(merge_sum);
}

understudy::key_set all_with_one_reply(std::span<const std::string_view>) {
  return understudy::all_partitions<Reply>(merge_pick_one);
}

understudy::key_set all_with_concatenation(std::span<const std::string_view>) {
  return understudy::all_partitions<Reply>(merge_concatenate);
}

understudy::key_set all_with_ok(std::span<const std::string_view>) {
  return understudy::all_partitions<Reply>(merge_ok);
}

}  // namespace routes

std::string_view hash_tag(std::string_view key) {
  const auto open = key.find('{');
  if (open == std::string_view::npos) return key;
  const auto close = key.find('}', open + 1);
  if (close == std::string_view::npos || close == open + 1) return key;
  return key.substr(open + 1, close - open - 1);
}

understudy::key_set key_set_of(std::span<const std::string_view> arguments) {
  const auto* spec = arguments.empty() ? nullptr : find_command(arguments[0]);
  // An invalid command can go to any partition, which then replies with the error.
  if (spec == nullptr || spec->run == nullptr || !spec->accepts_argument_count(arguments.size()))
    return {};
  if (spec->extras.route != nullptr) return spec->extras.route(arguments);

  understudy::key_set records;
  const auto count = static_cast<int>(arguments.size());
  const int last = spec->last_key_index(arguments);
  for (int i = spec->first_key; i <= last && i < count; i += spec->key_step)
    records.keys.emplace_back(arguments[static_cast<std::size_t>(i)]);
  return records;
}

understudy::request_route route_of(std::span<const std::string_view> arguments,
                                   std::uint32_t partitions) {
  if (partitions <= 1) return {};
  return understudy::route_of(key_set_of(arguments), partitions, hash_tag);
}

bool pipeline_write_tracker::prepend(std::span<const std::string_view> arguments) {
  const auto keys = key_set_of(arguments).keys;
  const bool written =
      writes_all_keys_ || (keys.empty() && !written_keys_.empty()) ||
      std::ranges::any_of(keys, [this](const auto& key) { return written_keys_.contains(key); });
  const auto* spec = find_command(arguments[0]);
  if (spec != nullptr && spec->has(command::readonly)) return written;
  writes_all_keys_ = writes_all_keys_ || keys.empty();
  written_keys_.insert(keys.begin(), keys.end());
  return written;
}

}  // namespace kv
