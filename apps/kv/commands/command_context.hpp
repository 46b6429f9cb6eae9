#pragma once
/// The context in which a kv command function runs: the command's arguments, the records and the
/// reply builder.
///
/// Readers and views of a record are valid only until the record is written. A command must
/// therefore copy a value into the reply before writing the record.

#include <understudy/error.hpp>
#include <understudy/record.hpp>

#include "apps/kv/commands/commands.hpp"
#include "messages/text.hpp"
#include "runtime/core/strings.hpp"

#include <cstring>
#include <optional>

#include "apps/kv/kv.capnp.h"

namespace kv {

using understudy::data_of;
using understudy::equals_ignoring_case;
using understudy::text_of;
using understudy::to_lower;

namespace text {
inline constexpr char syntax[] = "ERR syntax error";
inline constexpr char not_integer[] = "ERR value is not an integer or out of range";
inline constexpr char not_float[] = "ERR value is not a valid float";
inline constexpr char no_such_key[] = "ERR no such key";
inline constexpr char too_long[] = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
inline constexpr char reply_too_long[] =
    "ERR the reply would exceed 33554432 bytes: ask for fewer keys, or use SCAN or GETRANGE";
inline constexpr char loading[] =
    "LOADING this node is still reading its data from the disk; the command was not executed";
inline constexpr char unreadable[] = "ERR the command was executed but its reply cannot be read";
}  // namespace text

/// Fails with the text of the error reply unless `argument` is 0, the only database.
understudy::status check_database(std::string_view argument);

constexpr std::int64_t no_expiry = 0;  ///< The expiry time of a key that never expires.

/// Returns the approximate size in Cap'n Proto words of a Value that holds `bytes` bytes.
constexpr std::size_t words_for(std::size_t bytes) {
  return bytes / sizeof(capnp::word) + 8;
}

struct command_context {
  understudy::records<Value>& records;
  capnp::List<capnp::Data>::Reader arguments;
  Reply::Builder reply;
  const command& spec;
  std::int64_t now_ms;
  std::uint64_t random_seed;  ///< A seed that differs for each command execution.
  bool is_sole_read;          ///< True if the command only reads, and is not part of a transaction.

  unsigned argument_count() const { return arguments.size(); }
  std::string_view argument(unsigned i) const { return text_of(arguments[i]); }
  bool is_option(unsigned i, std::string_view option) const {
    return equals_ignoring_case(argument(i), option);
  }

  /// Returns the record for `key`, or null if the key is absent or expired.
  understudy::record<Value>* find(std::string_view key);
  /// Like find(), but first closes all open records, so that a loop over many keys needs the memory
  /// of only one. Invalidates the earlier results of both functions.
  understudy::record<Value>* find_next(std::string_view key) {
    records.close();
    return find(key);
  }
  /// Creates or replaces the record. `expires_at` is in Unix milliseconds, or `no_expiry`.
  void put(std::string_view key, std::string_view value, std::int64_t expires_at);
  void erase(std::string_view key) { records[key].erase(); }

  void ok() { reply.setOk(); }
  void nil() { reply.setNil(); }
  void integer(std::int64_t value) { reply.setInteger(value); }
  void integer(std::size_t value) { reply.setInteger(static_cast<std::int64_t>(value)); }
  void bulk(std::string_view bytes) { reply.setBulk(data_of(bytes)); }
  void error(const char* text) { reply.setError(text); }
  void error(const std::string& text) { reply.setError(text.c_str()); }
  /// Parses argument `i` as an integer. On failure, sets an error reply and returns nullopt.
  std::optional<std::int64_t> integer_argument(unsigned i);
  /// Sets the error reply for an expiry time that is out of range.
  void invalid_expiry();
};

inline std::string_view value_of(understudy::record<Value>& record) {
  return text_of(record.read().getData());
}
inline std::int64_t expiry_of(understudy::record<Value>& record) {
  return record.read().getExpiresAtMillis();
}

/// Returns `base + amount * unit_ms` in milliseconds, or nullopt on overflow.
std::optional<std::int64_t> checked_add_time(std::int64_t base, std::int64_t amount,
                                             std::int64_t unit_ms);

}  // namespace kv
