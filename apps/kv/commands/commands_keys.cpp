// The generic key commands (DEL, EXISTS, TYPE, COPY, RENAME), which do not interpret values.
#include "apps/kv/commands/command_functions.hpp"
#include "apps/kv/commands/numbers.hpp"

namespace kv::run {

namespace {

// Copies the value and the expiry of `from` to the key `to`, which must be a different key.
void copy_record(command_context& c, understudy::record<Value>& from, std::string_view to) {
  c.put(to, value_of(from), expiry_of(from));
}

// Implements RENAME and RENAMENX. Returns true on success. Otherwise sets the reply and returns
// false.
bool move_record(command_context& c, bool only_absent) {
  const auto from = c.argument(1);
  const auto to = c.argument(2);
  auto* source = c.find(from);
  if (source == nullptr) {
    c.error(text::no_such_key);
    return false;
  }
  if (only_absent && c.find(to) != nullptr) {
    c.integer(std::int64_t{0});
    return false;
  }
  if (from == to) return true;
  copy_record(c, *source, to);
  c.erase(from);
  return true;
}

}  // namespace

void del(command_context& c) {
  std::int64_t erased = 0;
  for (unsigned i = 1; i < c.argument_count(); ++i) {
    if (c.find_next(c.argument(i)) == nullptr) continue;
    c.erase(c.argument(i));
    ++erased;
  }
  c.integer(erased);
}

void exists(command_context& c) {
  std::int64_t found = 0;
  for (unsigned i = 1; i < c.argument_count(); ++i) found += c.find_next(c.argument(i)) != nullptr;
  c.integer(found);
}

void type(command_context& c) {
  c.reply.setSimple(c.find(c.argument(1)) != nullptr ? "string" : "none");
}

void copy(command_context& c) {
  bool replace = false;
  for (unsigned i = 3; i < c.argument_count(); ++i) {
    if (c.is_option(i, "REPLACE")) {
      replace = true;
    } else if (c.is_option(i, "DB") && i + 1 < c.argument_count()) {
      ++i;
      if (const auto valid = check_database(c.argument(i)); !valid)
        return c.error(valid.error().text);
    } else {
      return c.error(text::syntax);
    }
  }
  if (c.argument(1) == c.argument(2))
    return c.error("ERR source and destination objects are the same");
  auto* source = c.find(c.argument(1));
  const bool should_copy = source != nullptr && (replace || c.find(c.argument(2)) == nullptr);
  if (should_copy) copy_record(c, *source, c.argument(2));
  c.integer(std::int64_t{should_copy});
}

void rename(command_context& c) {
  if (move_record(c, false)) c.ok();
}

void renamenx(command_context& c) {
  if (move_record(c, true)) c.integer(std::int64_t{1});
}

}  // namespace kv::run
