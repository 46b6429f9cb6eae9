// The counter commands (INCR and variants). An increment preserves the key's expiry.
#include "apps/kv/commands/command_functions.hpp"
#include "apps/kv/commands/numbers.hpp"

#include <cmath>
#include <limits>

namespace kv::run {

namespace {

/// Edits the value of a record instead of replacing the record. With multi-writer replication, an
/// edit merges as a counter increment (understudy/merge.capnp), whereas SET replaces the value.
void update_in_place(understudy::record<Value>& record, std::string_view value) {
  auto editor = record.edit();
  if (editor.getData().size() == value.size())
    std::memcpy(editor.getData().begin(), value.data(), value.size());
  else
    editor.setData(data_of(value));
}

void increment_by(command_context& c, std::int64_t amount) {
  const auto key = c.argument(1);
  auto* old = c.find(key);
  const auto before = old != nullptr ? parse_integer(value_of(*old)) : 0;
  std::int64_t after = 0;
  if (!before) return c.error(text::not_integer);
  if (__builtin_add_overflow(*before, amount, &after))
    return c.error("ERR increment or decrement would overflow");
  auto& record = c.records[key];
  const bool has_expired = old == nullptr && record.exists();
  if (has_expired && !parse_integer(value_of(record))) {  // An edit would copy the old value.
    c.put(key, std::to_string(after), no_expiry);
  } else {
    // Nodes that restart an expired counter concurrently must also have their increments summed.
    if (has_expired) record.edit().setExpiresAtMillis(no_expiry);
    update_in_place(record, std::to_string(after));
  }
  c.integer(after);
}

}  // namespace

void incr(command_context& c) {
  increment_by(c, 1);
}

void decr(command_context& c) {
  increment_by(c, -1);
}

void incrby(command_context& c) {
  if (auto amount = c.integer_argument(2)) increment_by(c, *amount);
}

void decrby(command_context& c) {
  const auto amount = c.integer_argument(2);
  if (!amount) return;
  if (*amount == std::numeric_limits<std::int64_t>::min())
    return c.error("ERR decrement would overflow");
  increment_by(c, -*amount);
}

void incrbyfloat(command_context& c) {
  auto* old = c.find(c.argument(1));
  const auto before = old != nullptr ? parse_float(value_of(*old)) : 0;
  const auto amount = before ? parse_float(c.argument(2)) : std::nullopt;
  if (!amount) return c.error(text::not_float);
  const auto after = *before + *amount;
  if (std::isnan(after) || std::isinf(after))
    return c.error("ERR increment would produce NaN or Infinity");
  const auto printed = format_float(after);
  c.put(c.argument(1), printed, old != nullptr ? expiry_of(*old) : no_expiry);
  c.bulk(printed);
}

}  // namespace kv::run
