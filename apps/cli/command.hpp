#pragma once
/// A command of understudy::main(), such as `status`, is one function in a file below commands/,
/// and has one row in command_table.hpp. The function adds the command and its options to the
/// parser, and sets the handler. The parser only refers to the options, so the handler owns them.

#include <understudy/app.hpp>

#include "apps/cli/command_parser.hpp"

#include <span>

namespace understudy {

/// What a command knows about its program. It outlives the call of the handler.
struct cli_context {
  const app& application;
  const app_factory& make_app;
  command_parser& parser;      ///< Has the options that commands share, such as `--config`.
  std::span<char*> arguments;  ///< The whole command line, which a null pointer follows.
};

}  // namespace understudy
