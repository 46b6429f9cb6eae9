#pragma once
/// One command being executed: its arguments, the records, and the answer. Used by the command
/// functions only.
///
/// Readers and views of a record are valid until that record is written; what a command
/// answers from a record is copied into the answer before.

#include <understudy/record.hpp>

#include "apps/kv/commands/commands.hpp"

#include <cstring>
#include <optional>

#include "apps/kv/kv.capnp.h"

namespace kv {

namespace text {
inline constexpr char syntax[] = "ERR syntax error";
inline constexpr char not_integer[] = "ERR value is not an integer or out of range";
inline constexpr char not_float[] = "ERR value is not a valid float";
inline constexpr char no_such_key[] = "ERR no such key";
inline constexpr char too_long[] = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
inline constexpr char reply_too_long[] =
    "ERR the reply would exceed 33554432 bytes: ask for fewer keys, or use SCAN or GETRANGE";
inline constexpr char no_lua[] =
    "ERR kv runs no Lua: it knows the scripts by which client libraries release and extend their "
    "locks, and not this one. Use WATCH, MULTI and EXEC";
inline constexpr char no_script[] = "NOSCRIPT No matching script. Please use EVAL.";
inline constexpr char loading[] =
    "LOADING this node is still reading its data from the disk; the command was not executed";
inline constexpr char unreadable[] = "ERR the command was executed but its reply cannot be read";
}  // namespace text

inline std::string_view as_text(capnp::Data::Reader data) {
  return {reinterpret_cast<const char*>(data.begin()), data.size()};
}

inline capnp::Data::Reader as_data(std::string_view bytes) {
  return {reinterpret_cast<const capnp::byte*>(bytes.data()), bytes.size()};
}

/// Without regard to the case of ASCII letters; `upper` is upper case.
bool equals_ignore_case(std::string_view word, std::string_view upper);

constexpr std::int64_t no_expiry = 0;  ///< an expiry that is none

/// What a Value with so many bytes takes, about.
constexpr std::size_t words_for(std::size_t bytes) {
  return bytes / sizeof(capnp::word) + 8;
}

struct command_context {
  understudy::records<Value>& records;
  capnp::List<capnp::Data>::Reader arguments;
  Reply::Builder reply;
  const command& spec;
  std::int64_t now_ms;
  std::uint64_t random_seed;  ///< differs from call to call

  unsigned argument_count() const { return arguments.size(); }
  std::string_view argument(unsigned i) const { return as_text(arguments[i]); }
  bool is_option(unsigned i, std::string_view upper) const {
    return equals_ignore_case(argument(i), upper);
  }

  /// The record at a key, null when absent or expired.
  understudy::record<Value>* find(std::string_view key);
  /// Replaces or creates the whole record.
  void put(std::string_view key, std::string_view value, std::int64_t expires_at);
  void erase(std::string_view key) { records[key].erase(); }

  void ok() { reply.setOk(); }
  void nil() { reply.setNil(); }
  void integer(std::int64_t value) { reply.setInteger(value); }
  void integer(std::size_t value) { reply.setInteger(static_cast<std::int64_t>(value)); }
  void bulk(std::string_view bytes) { reply.setBulk(as_data(bytes)); }
  void error(const char* text) { reply.setError(text); }
  void error(const std::string& text) { reply.setError(text.c_str()); }
  /// The i-th argument as an integer; nullopt: answered with an error.
  std::optional<std::int64_t> integer_argument(unsigned i);
  /// The text for an expiry that is out of range.
  void invalid_expiry();
};

inline std::string_view value_of(understudy::record<Value>& record) {
  return as_text(record.read().getData());
}
inline std::int64_t expiry_of(understudy::record<Value>& record) {
  return record.read().getExpiresAtMillis();
}

/// `base` + `amount` in the unit given by `milliseconds_each`; nullopt: overflow.
std::optional<std::int64_t> checked_add_time(std::int64_t base, std::int64_t amount,
                                             std::int64_t unit_ms);

}  // namespace kv
