#pragma once
/// One crash of a node in a handler, with its forms in messages and in the file `crashes`.
///
/// A message carries the age of a crash, because the clocks of two nodes may disagree. The file
/// carries the wall time, because no other clock outlasts a reboot.

#include "messages/ids.hpp"
#include "runtime/core/calls/running_work.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/ports/crash_recorder.hpp"

#include <vector>

#include "messages/crash.capnp.h"

namespace understudy {

/// The name of the file in the data directory.
inline constexpr const char* crash_file_name = "crashes";
inline constexpr std::size_t crash_file_bytes_max = 1u << 20;
/// A longer label of a handler is cut, so that a crash fits into a datagram.
inline constexpr std::size_t crash_label_bytes_max = 256;

using crash_cause = message::Crash::Cause;
/// Returns a name such as "SIGSEGV".
const char* describe_crash_cause(crash_cause cause);

struct crash_record {
  node_id node;
  std::uint64_t incarnation = 0;  ///< Identifies the crash, because a process ends only once.
  std::string handler;
  work_subject subject;
  crash_cause cause = {};
  time_point at = {};       ///< On this node's clock.
  bool is_resumed = false;  ///< True if an operator has said that the crash no longer counts.
  release_id release = release_id::unknown;
};

void write_work(message::Work::Builder out, const std::string& handler,
                const work_subject& subject);
std::string read_handler(message::Work::Reader work);
work_subject read_subject(message::Work::Reader work);
void write_crash(message::Crash::Builder out, const crash_record& crash, time_point now);
crash_record read_crash(message::Crash::Reader crash, time_point now);

/// One entry of the file. A signal handler can fill and write it without allocating memory.
struct crash_entry {
  static constexpr std::array<char, 8> entry_tag{'c', 'r', 'a', 's', 'h', ' ', '2', '\n'};
  static constexpr std::array<char, 8> extension_tag{'r', 'e', 'l', 'e', 'a', 's', 'e', '\n'};

  /// Sets the fields that describe the work. Async-signal-safe.
  void set_work(std::string_view label, const work_subject& subject);
  crash_record to_record(const clock& time) const;
  std::string_view bytes() const { return {reinterpret_cast<const char*>(this), sizeof *this}; }

  std::array<char, 8> tag = entry_tag;
  node_id node = {};
  std::uint64_t incarnation = 0;
  std::int64_t wall_ms = 0;
  /// See message::Work.
  struct {
    std::uint64_t id = 0;
    sender_id sender = {};
    std::uint8_t kind = 0;
    std::uint8_t key_size = 0;
    std::array<char, 64> key_start = {};
  } work = {};
  std::array<char, crash_label_bytes_max> handler = {};  ///< Padded with zeros.
  crash_cause cause = {};
  std::uint8_t is_resumed = 0;

  alignas(std::uint64_t) std::array<char, 8> extension = extension_tag;
  std::uint64_t key_of_item = 0;
  release_id release = release_id::unknown;
};

std::string encode_crash_file(const std::vector<crash_record>& crashes, const clock& time);
/// Skips all bytes that do not belong to a complete entry.
std::vector<crash_record> decode_crash_file(std::string_view bytes, const clock& time);

}  // namespace understudy
