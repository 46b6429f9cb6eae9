#include "apps/kv/commands/transaction.hpp"

#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/commands/routing.hpp"

#include <numeric>

namespace kv {

namespace {

constexpr std::size_t word = sizeof(capnp::word);

// Returns the size of `text` in a Cap'n Proto message, including the pointer and the padding.
std::size_t encoded_bytes(std::string_view text) {
  return word + (text.size() + word - 1) / word * word;
}

}  // namespace

bool watched_keys::add(std::string_view key) {
  if (revisions_.contains(key)) return true;
  bytes_ += encoded_bytes(key) + 8 * word;  // Includes the approximate overhead of the map.
  if (bytes_ > bytes_max) {
    revisions_ = {{std::string{}, 0}};
    bytes_ = bytes_max;
    return false;
  }
  revisions_.emplace(key, 0);
  return true;
}

void watched_keys::set_revision(std::string_view key, std::int64_t revision) {
  const auto it = revisions_.find(key);
  if (it != revisions_.end() && it->second == 0) it->second = revision;
}

bool transaction::append(std::span<const std::string_view> texts) {
  const auto sum = std::accumulate(
      texts.begin(), texts.end(), encoded_bytes_ + 2 * word,
      [](std::size_t so_far, std::string_view text) { return so_far + encoded_bytes(text); });
  if (sum > limits::command_bytes) return false;
  encoded_bytes_ = sum;
  for (const auto text : texts) {
    bytes_.append(text);
    ends_.push_back(static_cast<std::uint32_t>(bytes_.size()));
  }
  return true;
}

bool transaction::add(std::span<const std::string_view> arguments) {
  if (!append(arguments)) return false;
  argument_counts_.push_back(static_cast<std::uint32_t>(arguments.size()));
  ++queued_;
  return true;
}

bool transaction::add_reply(std::string_view reply) {
  if (!append({&reply, 1})) return false;
  argument_counts_.push_back(0);
  return true;
}

template <class OnCommand, class OnReply>
void transaction::for_each(OnCommand on_command, OnReply on_reply) const {
  std::vector<std::string_view> arguments;
  std::size_t index = 0;
  std::size_t begin = 0;
  const auto next = [&] {
    const auto text = std::string_view{bytes_}.substr(begin, ends_[index] - begin);
    begin = ends_[index++];
    return text;
  };
  for (const auto count : argument_counts_) {
    if (count == 0) {
      on_reply(next());
      continue;
    }
    arguments.clear();
    while (arguments.size() < count) arguments.push_back(next());
    on_command(std::span<const std::string_view>{arguments});
  }
}

void transaction::for_each_command(
    const std::function<void(std::span<const std::string_view>)>& visit) const {
  for_each(std::cref(visit), [](std::string_view) {});
}

understudy::request_route transaction::route(std::uint32_t partitions) const {
  understudy::key_set keys;
  for (const auto& [key, revision] : watched_) keys.keys.push_back(key);
  for_each([&](std::span<const std::string_view> arguments) { keys.merge(key_set_of(arguments)); },
           [](std::string_view) {});
  return understudy::route_of(keys, partitions, hash_tag);
}

std::size_t transaction::size_in_words() const {
  return 16 + bytes() / word;
}

void transaction::fill(Transaction::Builder out) const {
  auto commands = out.initCommands(queued_);
  unsigned index = 0;
  for_each(
      [&](std::span<const std::string_view> arguments) {
        auto list = commands[index++].initArguments(static_cast<unsigned>(arguments.size()));
        for (unsigned i = 0; i < list.size(); ++i) list.set(i, data_of(arguments[i]));
      },
      [](std::string_view) {});
  auto watched = out.initWatched(static_cast<unsigned>(watched_.size()));
  index = 0;
  for (const auto& [key, revision] : watched_) {
    watched[index].setKey(data_of(key));
    watched[index++].setRevision(revision);
  }
}

void transaction::write_reply(Reply::Reader result, resp_writer& writer) const {
  if (!result.isArray()) return writer.write_reply(result);
  const auto replies = result.getArray();
  if (replies.size() != queued_) return writer.error(text::unreadable);
  writer.array(argument_counts_.size());
  unsigned index = 0;
  for_each([&](std::span<const std::string_view>) { writer.write_reply(replies[index++]); },
           [&](std::string_view reply) { writer.out().append(reply); });
}

}  // namespace kv
