// SCRIPT: manages the cache of the scripts that this node's clients have sent.
#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/frontend/local/local_call.hpp"
#include "apps/kv/scripts/sha1.hpp"

namespace kv {

namespace {

void script_load(local_call& c) {
  const auto script = c.arguments[2];
  if (c.server.scripts->add(script) == nullptr) return c.writer.error(text::no_lua);
  c.writer.bulk(sha1(script));
}

void script_exists(local_call& c) {
  const auto digests = c.arguments.subspan(2);
  c.writer.array(digests.size());
  for (const auto digest : digests)
    c.writer.integer(c.server.scripts->find(digest) != nullptr ? 1 : 0);
}

void script_flush(local_call& c) {
  const bool known = c.arguments.size() == 2 || equals_ignore_case(c.arguments[2], "ASYNC") ||
                     equals_ignore_case(c.arguments[2], "SYNC");
  if (c.arguments.size() > 3 || !known)
    return c.writer.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  c.server.scripts->clear();
  c.writer.ok();
}

constexpr std::string_view script_help_lines[] = {
    "SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "EXISTS <sha1> [<sha1> ...]",
    "    Reports whether each digest is in this node's script cache.",
    "FLUSH [ASYNC|SYNC]",
    "    Clears this node's script cache.",
    "LOAD <script>",
    "    Caches a supported script and returns its digest. Other scripts are rejected.",
    "HELP",
    "    Prints this help.",
};

constexpr subcommand script_commands[] = {
    {"LOAD", 3, script_load},
    {"EXISTS", -3, script_exists},
    {"FLUSH", -2, script_flush},
    {"HELP", 2, [](local_call& c) { write_help(c, script_help_lines); }},
};

}  // namespace

void local_commands::script(local_call& c) {
  run_subcommand(c, "SCRIPT", script_commands);
}

}  // namespace kv
