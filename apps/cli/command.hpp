#pragma once
/// A command of understudy::main(), such as `status`. Each command owns its options and its action,
/// in one file below commands/, and has one row in command_table.hpp.

#include <understudy/app.hpp>

#include "apps/cli/command_parser.hpp"

#include <span>

namespace understudy {

/// What a command knows about its program.
struct cli_context {
  const app& application;
  const app_factory& make_app;
  const command_parser& parser;  ///< Has the options that commands share, such as `--config`.
  std::span<char*> arguments;    ///< The whole command line, which a null pointer follows.
};

class cli_command {
 public:
  /// `context` must outlive the command.
  explicit cli_command(const cli_context& context) : context_(context) {}
  virtual ~cli_command() = default;

  /// Declares the command and its options, whose values `parser` then stores in this object.
  /// @returns the subcommand that it has added.
  virtual CLI::App* add_to(command_parser& parser) = 0;

  /// Executes the command, after the command line has selected it.
  /// @returns exit_ok, exit_failed, or exit_usage for invalid usage or configuration.
  virtual int run() = 0;

 protected:
  const cli_context& context() const { return context_; }

 private:
  const cli_context& context_;
};

}  // namespace understudy
