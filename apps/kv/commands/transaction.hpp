#pragma once
/// The transaction state of a Redis connection: the watched keys, and the commands queued since
/// MULTI.
///
/// Commands that access keys are queued until EXEC, which sends the commands to the kv service as
/// one request. The frontend executes the other commands (such as PING) on arrival and stores their
/// replies, which are later inserted at the right positions of the EXEC reply. A transaction is
/// limited to `limits::command_bytes`.

#include <understudy/record.hpp>

#include "apps/kv/resp/resp_writer.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace kv {

/// Maps each watched key to the revision that WATCH returned. The revision is 0 until the reply to
/// WATCH arrives, and a revision of 0 always fails the transaction.
class watched_keys {
 public:
  static constexpr std::size_t bytes_max = 1u << 20;

  /// Adds `key` to the watched keys. Returns false if the total size of the watched keys exceeds
  /// `bytes_max`, in which case the next EXEC fails.
  [[nodiscard]] bool add(std::string_view key);
  /// Sets the revision of a watched key. Has no effect if the key is not watched or already has a
  /// revision.
  void set_revision(std::string_view key, std::int64_t revision);

  auto begin() const { return revisions_.begin(); }
  auto end() const { return revisions_.end(); }
  std::size_t size() const { return revisions_.size(); }
  std::size_t bytes() const { return bytes_; }

 private:
  std::map<std::string, std::int64_t, std::less<>> revisions_;
  std::size_t bytes_ = 0;
};

/// The commands that a connection has queued between MULTI and EXEC.
class transaction {
 public:
  /// Queues a command for the service. Returns false if the transaction would exceed the size
  /// limit.
  [[nodiscard]] bool add(std::span<const std::string_view> arguments);
  /// Stores the RESP-encoded reply of a command that the frontend has executed itself, such as
  /// PING. Returns false if the transaction would exceed the size limit.
  [[nodiscard]] bool add_reply(std::string_view reply);
  /// Marks the transaction as aborted after a rejected command, so that EXEC executes no command.
  void abort() { aborted_ = true; }
  bool is_aborted() const { return aborted_; }

  // -- Functions for use after EXEC
  void watch(watched_keys watched) { watched_ = std::move(watched); }
  const watched_keys& watched() const { return watched_; }
  /// Calls `visit` with the arguments of each command that the service must execute.
  void for_each_command(const std::function<void(std::span<const std::string_view>)>& visit) const;
  /// Returns the approximate size of the message that fill() builds.
  std::size_t bytes() const { return encoded_bytes_ + watched_.bytes(); }
  /// Returns where the transaction must be sent, or a rejection if the transaction's keys span
  /// several partitions.
  understudy::request_route route(std::uint32_t partitions) const;
  std::size_t size_in_words() const;
  void fill(Transaction::Builder out) const;
  /// Writes the reply to EXEC, which merges the kv service's `result` with the stored replies of
  /// the commands that the frontend executed itself, such as PING.
  void write_reply(Reply::Reader result, resp_writer& writer) const;

 private:
  bool append(std::span<const std::string_view> texts);
  /// Calls `on_command(arguments)` for each queued command and `on_reply(text)` for each stored
  /// reply, in order.
  template <class OnCommand, class OnReply>
  void for_each(OnCommand on_command, OnReply on_reply) const;

  std::string bytes_;
  std::size_t encoded_bytes_ = 0;
  /// The end offset in `bytes_` of each argument or stored reply.
  std::vector<std::uint32_t> ends_;
  /// The argument count of each queued command. 0 means that the element is the stored reply of a
  /// command that the frontend has already executed.
  std::vector<std::uint32_t> argument_counts_;
  unsigned queued_ = 0;  ///< The number of commands that the service must execute.
  bool aborted_ = false;
  watched_keys watched_;
};

}  // namespace kv
