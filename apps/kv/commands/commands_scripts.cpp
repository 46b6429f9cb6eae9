// EVAL and EVALSHA, which run the native implementations of known Lua scripts.
#include "apps/kv/commands/command_functions.hpp"
#include "apps/kv/scripts/known_scripts.hpp"

namespace kv::run {

namespace {

void run_script(command_context& c, const known_script* script, const char* unknown_script_error) {
  const auto keys = c.integer_argument(2);
  if (!keys) return;
  if (*keys < 0) return c.error("ERR Number of keys can't be negative");
  if (*keys > std::int64_t{c.argument_count()} - 3)
    return c.error("ERR Number of keys can't be greater than number of args");
  if (script == nullptr) return c.error(unknown_script_error);
  const auto values = c.argument_count() - 3 - static_cast<unsigned>(*keys);
  if (*keys < 1 || *keys > script->keys_max || values < script->values_min)
    return c.error("ERR this script takes " +
                   std::string{script->keys_max == 1 ? "one key" : "keys"} + " and " +
                   std::to_string(script->values_min) + " values");
  script->run({c, static_cast<unsigned>(*keys)});
}

}  // namespace

void eval(command_context& c) {
  run_script(c, find_script_by_text(c.argument(1)), text::no_lua);
}

// The frontend has already replaced the client's digest with the script's canonical digest.
void evalsha(command_context& c) {
  run_script(c, find_script_by_digest(c.argument(1)), text::no_script);
}

}  // namespace kv::run
