// COMMAND: describes the supported commands.
#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/frontend/local/local_call.hpp"

#include <vector>

namespace kv {

namespace {

using kv::command;

void write_flags(const command& spec, resp_writer& writer) {
  constexpr std::pair<unsigned, std::string_view> names[] = {{command::readonly, "readonly"},
                                                             {command::write, "write"},
                                                             {command::denyoom, "denyoom"},
                                                             {command::fast, "fast"}};
  std::size_t count = 0;
  for (auto [flag, name] : names) count += (spec.flags & flag) != 0;
  writer.set(count);
  for (auto [flag, name] : names)
    if ((spec.flags & flag) != 0) writer.simple(name);
}

/// Writes one entry of COMMAND INFO. Categories, tips, key specifications and subcommands are
/// empty.
void write_info(const command& spec, resp_writer& writer) {
  writer.array(10);
  writer.bulk(spec.name);
  writer.integer(spec.arity);
  write_flags(spec, writer);
  writer.integer(spec.first_key);
  writer.integer(spec.last_key);
  writer.integer(spec.key_step);
  writer.set(0);
  for (int i = 0; i < 3; ++i) writer.array(0);
}

void write_all_commands(local_call& c) {
  c.writer.array(commands().size());
  for (const auto& each : commands()) write_info(each, c.writer);
}

/// Bounds the size of the reply. Returns true after replying with an error.
bool reject_too_many_names(local_call& c) {
  constexpr std::size_t names_max = 1024;
  if (c.arguments.size() - 2 <= names_max) return false;
  c.writer.error("ERR more than 1024 command names");
  return true;
}

void command_info(local_call& c) {
  if (c.arguments.size() == 2) return write_all_commands(c);
  if (reject_too_many_names(c)) return;
  c.writer.array(c.arguments.size() - 2);
  for (auto name : c.arguments.subspan(2)) {
    const auto* spec = find_command(name);
    if (spec != nullptr)
      write_info(*spec, c.writer);
    else
      c.writer.nil();
  }
}

void write_docs(const command& spec, resp_writer& writer) {
  const bool uses_keys = spec.first_key != 0 || spec.run != nullptr;
  writer.bulk(spec.name);
  writer.map(3);
  writer.bulk("summary");
  writer.bulk(spec.summary);
  writer.bulk("since");
  writer.bulk(spec.since);
  writer.bulk("group");
  writer.bulk(uses_keys ? "generic" : "connection");
}

void command_docs(local_call& c) {
  if (reject_too_many_names(c)) return;
  std::vector<const command*> shown;
  if (c.arguments.size() == 2)
    for (const auto& each : commands()) shown.push_back(&each);
  for (auto name : c.arguments.subspan(2))
    if (const auto* spec = find_command(name)) shown.push_back(spec);
  c.writer.map(shown.size());
  for (const auto* each : shown) write_docs(*each, c.writer);
}

void command_list(local_call& c) {
  if (c.arguments.size() > 2) return c.writer.error(text::syntax);
  c.writer.array(commands().size());
  for (const auto& each : commands()) c.writer.bulk(each.name);
}

void command_getkeys(local_call& c) {
  const auto given = c.arguments.subspan(2);
  const auto* spec = find_command(given[0]);
  if (spec == nullptr) return c.writer.error("ERR Invalid command specified");
  if (spec->first_key == 0) return c.writer.error("ERR The command has no key arguments");
  if (!spec->accepts_argument_count(given.size()))
    return c.writer.error("ERR Invalid number of arguments specified for command");
  const int last = spec->last_key_index(given);
  c.writer.array(static_cast<std::size_t>((last - spec->first_key) / spec->key_step + 1));
  for (int i = spec->first_key; i <= last; i += spec->key_step)
    c.writer.bulk(given[static_cast<std::size_t>(i)]);
}

constexpr std::string_view command_help_lines[] = {
    "COMMAND <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "(no subcommand)",
    "    Returns details about all commands.",
    "COUNT",
    "    Returns the number of commands.",
    "LIST",
    "    Returns the names of all commands.",
    "INFO [<command-name> ...]",
    "    Returns details about the given commands, or about all commands.",
    "DOCS [<command-name> ...]",
    "    Returns a summary of the given commands, or of all commands.",
    "GETKEYS <full-command>",
    "    Returns the keys of the given command.",
    "HELP",
    "    Prints this help.",
};

constexpr subcommand command_commands[] = {
    {"COUNT", 2,
     [](local_call& c) { c.writer.integer(static_cast<std::int64_t>(commands().size())); }},
    {"INFO", -2, command_info},
    {"DOCS", -2, command_docs},
    {"LIST", -2, command_list},
    {"GETKEYS", -4, command_getkeys},
    {"HELP", 2, [](local_call& c) { write_help(c, command_help_lines); }},
};

}  // namespace

void local_commands::command(local_call& c) {
  if (c.arguments.size() == 1) return write_all_commands(c);
  run_subcommand(c, "COMMAND", command_commands);
}

}  // namespace kv
