#include "apps/kv/commands/transaction.hpp"

#include "apps/kv/commands/call.hpp"
#include "apps/kv/commands/placing.hpp"

#include <numeric>

namespace kv {

namespace {

constexpr std::size_t word = sizeof(capnp::word);

// What a text takes in a message.
std::size_t bytes_of(std::string_view text) {
  return word + (text.size() + word - 1) / word * word;
}

}  // namespace

bool watched_keys::add(std::string_view key) {
  if (marks_.contains(key)) return true;
  bytes_ += bytes_of(key) + 8 * word;  // and about what it takes here
  if (bytes_ > bytes_max) {
    marks_ = {{std::string{}, 0}};
    return false;
  }
  marks_.emplace(key, 0);
  return true;
}

void watched_keys::mark(std::string_view key, std::int64_t number) {
  const auto at = marks_.find(key);
  if (at != marks_.end() && at->second == 0) at->second = number;
}

bool transaction::keep(std::span<const std::string_view> texts) {
  const auto sum = std::accumulate(
      texts.begin(), texts.end(), sum_ + 2 * word,
      [](std::size_t so_far, std::string_view text) { return so_far + bytes_of(text); });
  if (sum > limits::command_bytes) return false;
  sum_ = sum;
  for (const auto text : texts) {
    bytes_.append(text);
    ends_.push_back(static_cast<std::uint32_t>(bytes_.size()));
  }
  return true;
}

bool transaction::add(std::span<const std::string_view> arguments) {
  if (!keep(arguments)) return false;
  counts_.push_back(static_cast<std::uint32_t>(arguments.size()));
  ++waiting_;
  return true;
}

bool transaction::add_reply(std::string_view reply) {
  if (!keep({&reply, 1})) return false;
  counts_.push_back(0);
  return true;
}

template <class OnCommand, class OnReplied>
void transaction::each(OnCommand command, OnReplied replied) const {
  std::vector<std::string_view> arguments;
  std::size_t at = 0;
  std::size_t begin = 0;
  const auto next = [&] {
    const auto text = std::string_view{bytes_}.substr(begin, ends_[at] - begin);
    begin = ends_[at++];
    return text;
  };
  for (const auto count : counts_) {
    if (count == 0) {
      replied(next());
      continue;
    }
    arguments.clear();
    while (arguments.size() < count) arguments.push_back(next());
    command(std::span<const std::string_view>{arguments});
  }
}

us::request_route transaction::place(std::uint32_t partitions) const {
  us::key_set all;
  for (const auto& [key, mark] : watched_) all.keys.push_back(key);
  each([&](std::span<const std::string_view> arguments) { all.merge(touched_by(arguments)); },
       [](std::string_view) {});
  return us::route_of(all, partitions, hash_tag);
}

std::size_t transaction::words() const {
  return 16 + bytes() / word;
}

void transaction::fill(Transaction::Builder into) const {
  auto commands = into.initCommands(waiting_);
  unsigned at = 0;
  each(
      [&](std::span<const std::string_view> arguments) {
        auto words = commands[at++].initArguments(static_cast<unsigned>(arguments.size()));
        for (unsigned i = 0; i < words.size(); ++i) words.set(i, as_data(arguments[i]));
      },
      [](std::string_view) {});
  auto watched = into.initWatched(static_cast<unsigned>(watched_.size()));
  at = 0;
  for (const auto& [key, mark] : watched_) {
    watched[at].setKey(as_data(key));
    watched[at++].setMark(mark);
  }
}

void transaction::write(Reply::Reader result, resp_writer& writer) const {
  if (!result.isArray()) return writer.write_reply(result);
  const auto replies = result.getArray();
  if (replies.size() != waiting_) return writer.error(text::unreadable);
  writer.array(counts_.size());
  unsigned at = 0;
  each([&](std::span<const std::string_view>) { writer.write_reply(replies[at++]); },
       [&](std::string_view reply) { writer.out().append(reply); });
}

}  // namespace kv
