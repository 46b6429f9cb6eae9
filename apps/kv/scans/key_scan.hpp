#pragma once
/// KEYS and RANDOMKEY as a client's node executes them: by one SCAN after another, so that no
/// leader is kept from its other work for longer than a SCAN takes, however many keys there are.
/// Pure.
///
/// A key that is there throughout is listed exactly once. Of several partitions a few are walked
/// through side by side. The reply is gathered here, and given out in parts.

#include "apps/kv/commands/commands.hpp"
#include "apps/kv/resp/resp_writer.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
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
    std::uint64_t random_seed = 0;  ///< decides which key is the random one
    std::size_t reply_bytes_max = 256u << 20;
  };

  /// `arguments`: of a command with the flag `walk`, as many as it takes.
  key_scan(std::span<const std::string_view> arguments, options settings);

  /// The SCAN to be sent next, valid until the next call; nullopt: none before an answer comes.
  std::optional<std::span<const std::string_view>> next();
  /// The answer to any that was sent, each once. One that throws kj::Exception counts as none yet.
  void handle_reply(Reply::Reader reply);
  /// One has no answer: this error is the reply.
  void fail(std::string error);

  /// All that was sent has its answer, and the reply is there.
  bool is_done() const { return in_flight_ == 0 && pending_cursors_.empty(); }
  /// Once over: writes the next part of the reply. False: that was the last.
  bool write_chunk(resp_writer& to);
  /// The same, as a whole.
  void write(Reply::Builder to) const;
  /// Of the reply, not given out yet.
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
  std::deque<std::uint64_t> pending_cursors_;  ///< cursors of the SCANs to be sent
  std::uint32_t in_flight_ = 0;
  std::uint32_t partitions_started_ = 0;
  std::uint64_t start_cursor_ = 0;  ///< for a random key
  bool wrapped_ = false;            ///< and has been at the end since
  bool finished_ = false;           ///< wants nothing more

  std::string cursor_;  ///< as it is sent
  std::vector<std::string_view> scan_arguments_;

  std::string error_;
  std::uint64_t key_count_ = 0;
  std::deque<std::string> chunks_;  ///< the keys as RESP
  std::size_t bytes_ = 0;
  bool header_written_ = false;
};

/// For the clients of HTTP. Null: this command is none that looks at all keys.
std::unique_ptr<understudy::paginator> make_key_paginator(Command::Reader command,
                                                          std::uint32_t partitions,
                                                          std::uint64_t random_seed);

}  // namespace kv
