#pragma once
/// Implements KEYS and RANDOMKEY as a series of SCAN requests, sent by the node to which the client
/// is connected. A large keyspace therefore never blocks a partition's leader for longer than one
/// SCAN. The class does no I/O: the caller sends the requests.
///
/// KEYS lists each key that exists during the whole scan exactly once, and scans a few partitions
/// in parallel. The class accumulates the reply and writes the reply in chunks.

#include "apps/kv/commands/commands.hpp"
#include "apps/kv/resp/resp_writer.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "apps/kv/kv.capnp.h"

namespace kv {

class key_scan {
 public:
  struct options {
    std::uint32_t partitions = 1;
    std::uint64_t random_seed = 0;  ///< Selects the key that RANDOMKEY returns.
    std::size_t reply_bytes_max = 256u << 20;
  };

  /// Creates the scan for a KEYS or RANDOMKEY command. `arguments` must be a command with the flag
  /// `command::full_scan` and a valid argument count.
  key_scan(std::span<const std::string_view> arguments, options settings);

  /// Returns the arguments of the next SCAN request, which are valid until the next call. Returns
  /// nullopt if the scan must wait for a reply or is done.
  std::optional<std::span<const std::string_view>> next();
  /// Handles the reply to one SCAN request. Replies may arrive in any order. If handle_reply()
  /// throws kj::Exception, the SCAN request still counts as in flight, and the caller must call
  /// fail().
  void handle_reply(Reply::Reader reply);
  /// Records that one SCAN request has failed. `error` becomes the reply to the KEYS or RANDOMKEY
  /// command, unless the scan has already finished.
  void fail(std::string error);

  /// Returns true if no SCAN request is pending or in flight, so that the reply is complete.
  bool is_done() const { return in_flight_ == 0 && pending_cursors_.empty(); }
  /// Writes the next chunk of the reply. Returns false after the last chunk. Requires is_done().
  bool write_chunk(resp_writer& to);
  /// Returns the number of reply bytes that have not been written yet.
  std::size_t bytes() const { return bytes_; }

 private:
  void parse_reply(Reply::Reader reply);
  void append_keys(capnp::List<Reply>::Reader keys);
  void advance(std::uint64_t cursor);
  void advance_random(std::uint64_t cursor);
  void finish();

  options options_;
  bool is_random_key_;
  std::string pattern_;
  /// The cursors of the SCAN requests that have not been sent yet.
  std::deque<std::uint64_t> pending_cursors_;
  std::uint32_t in_flight_ = 0;
  std::uint32_t partitions_started_ = 0;
  std::uint64_t start_cursor_ = 0;  ///< The cursor at which RANDOMKEY started.
  bool wrapped_ = false;            ///< True once RANDOMKEY has passed the end of the keyspace.
  bool finished_ = false;           ///< True once the scan needs no more requests.

  std::string cursor_;  ///< The cursor argument of the last SCAN request.
  std::vector<std::string_view> scan_arguments_;

  std::string error_;
  std::uint64_t key_count_ = 0;
  std::deque<std::string> chunks_;  ///< The keys found so far, encoded as RESP bulk strings.
  std::size_t bytes_ = 0;
  bool header_written_ = false;
};

}  // namespace kv
