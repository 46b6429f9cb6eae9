#pragma once
/// What a connection keeps for a transaction: the keys that it watches, and the commands since
/// MULTI. Pure.
///
/// Commands about keys wait here for EXEC, which has the service execute them as one request. What
/// the edge answers by itself is answered when it comes, and told in its place. Bounded: what waits
/// is as much as one command may be.

#include "apps/kv/resp/resp_writer.hpp"
#include "runtime/service/partition.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace kv {

/// Each with the mark that WATCH got for it; 0, which never holds, while it has got none.
class watched_keys {
 public:
  static constexpr std::size_t bytes_max = 1u << 20;

  /// False: there is no room, and no transaction of these will be executed.
  [[nodiscard]] bool add(std::string_view key);
  /// Of a key that was added. Its first mark stays.
  void set_revision(std::string_view key, std::int64_t revision);

  auto begin() const { return revisions_.begin(); }
  auto end() const { return revisions_.end(); }
  std::size_t size() const { return revisions_.size(); }
  std::size_t bytes() const { return bytes_; }

 private:
  std::map<std::string, std::int64_t, std::less<>> revisions_;
  std::size_t bytes_ = 0;
};

class transaction {
 public:
  /// A command about keys. False: there is no room for it.
  [[nodiscard]] bool add(std::span<const std::string_view> arguments);
  /// A command that has its reply already.
  [[nodiscard]] bool add_reply(std::string_view reply);
  /// A command was refused: nothing of this will be executed.
  void abort() { aborted_ = true; }
  bool is_aborted() const { return aborted_; }

  // -- after EXEC
  void watch(watched_keys watched) { watched_ = std::move(watched); }
  /// Of the message that fill() makes, about.
  std::size_t bytes() const { return encoded_bytes_ + watched_.bytes(); }
  /// Refused unless one partition has all its keys.
  understudy::request_route route(std::uint32_t partitions) const;
  std::size_t size_in_words() const;
  void fill(Transaction::Builder out) const;
  /// EXEC's reply, of the service's answer.
  void write_reply(Reply::Reader result, resp_writer& writer) const;

 private:
  bool append(std::span<const std::string_view> texts);
  /// Calls command(arguments) or replied(text) for each command, in order.
  template <class OnCommand, class OnReply>
  void for_each(OnCommand on_command, OnReply on_reply) const;

  std::string bytes_;
  std::size_t encoded_bytes_ = 0;
  std::vector<std::uint32_t> ends_;             ///< in bytes_, of each argument or reply
  std::vector<std::uint32_t> argument_counts_;  ///< arguments of each command; 0: it has its reply
  unsigned queued_ = 0;                         ///< commands without a reply
  bool aborted_ = false;
  watched_keys watched_;
};

}  // namespace kv
