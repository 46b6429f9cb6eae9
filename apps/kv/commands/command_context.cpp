#include "apps/kv/commands/command_context.hpp"

#include "apps/kv/commands/numbers.hpp"

#include <limits>
#include <utility>

namespace kv {

understudy::status check_database(std::string_view argument) {
  const auto invalid = [](const char* reply) {
    return understudy::failure{understudy::errc::invalid_input, reply};
  };
  const auto number = parse_integer(argument);
  if (!number) return invalid(text::not_integer);
  if (!std::in_range<int>(*number))
    return invalid("ERR value is out of range, value must between -2147483648 and 2147483647");
  if (*number != 0) return invalid("ERR DB index is out of range");
  return understudy::done{};
}

understudy::record<Value>* command_context::find(std::string_view key) {
  auto& record = records[key];
  if (!record.exists()) return nullptr;
  const auto expires_at = expiry_of(record);
  return expires_at == no_expiry || expires_at > now_ms ? &record : nullptr;
}

void command_context::put(std::string_view key, std::string_view value, std::int64_t expires_at) {
  records.put(key, words_for(value.size()), [&](Value::Builder record) {
    record.setData(data_of(value));
    record.setExpiresAtMillis(expires_at);
  });
}

std::optional<std::int64_t> command_context::integer_argument(unsigned i) {
  auto value = parse_integer(argument(i));
  if (!value) error(text::not_integer);
  return value;
}

void command_context::invalid_expiry() {
  error("ERR invalid expire time in '" + std::string{spec.name} + "' command");
}

std::optional<std::int64_t> checked_add_time(std::int64_t base, std::int64_t amount,
                                             std::int64_t unit_ms) {
  std::int64_t milliseconds = 0;
  std::int64_t sum = 0;
  if (__builtin_mul_overflow(amount, unit_ms, &milliseconds)) return std::nullopt;
  if (__builtin_add_overflow(base, milliseconds, &sum)) return std::nullopt;
  return sum;
}

}  // namespace kv
