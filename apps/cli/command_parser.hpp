#pragma once
/// The parts of the command line that all server programs share: `--help`, `--version`, `--config`,
/// the subcommand `run`, the log options and the exit codes.
/// understudy::main() and `guard` each add their own subcommands.
///
/// A command such as `users` has actions such as `add`. Each action is a subcommand that declares
/// only the options that it uses, so that no option can be ignored.

#include <understudy/version.hpp>

#include "apps/cli/argument_scanner.hpp"
#include "apps/cli/commands/common.hpp"
#include "runtime/config_file/command_line.hpp"

#include <CLI/CLI.hpp>

#include <cstdlib>
#include <filesystem>
#include <functional>
#include <map>
#include <string>

namespace understudy {

class command_parser {
 public:
  /// Executes a command, and returns the exit code.
  using command_handler = std::function<int()>;

  /// Creates the parser of the program `name`. `examples` are complete lines for `--help`.
  command_parser(const std::string& name, const std::string& description,
                 const std::string& examples)
      : parser_(name + ": " + description + " (understudy " + std::string{version_string} + ")",
                name),
        // CLI11's environment support is not used here. CLI11 applies the variable after parsing,
        // for the subcommands that were not selected, which would overwrite --config.
        config_file_(default_config_file(name)) {
    parser_.footer(examples + "Without --config the file is " + name +
                   ".toml in the working directory, or the file that\nUNDERSTUDY_CONFIG names. '" +
                   name +
                   " COMMAND --help' shows the options of a command.\n"
                   "Exit codes: 0 success, 1 runtime failure, 2 invalid usage or configuration.");
    parser_.set_version_flag("--version", std::string{version_string});
    parser_.require_subcommand(1);
  }

  /// Adds a command without actions. It has the option `--config`.
  CLI::App* add_command(const char* name, const char* text) {
    return with_config(parser_.add_subcommand(name, text));
  }

  /// Adds a command for add_action(). `action` receives the name of the selected action. Its
  /// initial value names the default action, or is empty.
  CLI::App* add_command_with_actions(const char* name, const char* text, std::string& action) {
    auto* command = parser_.add_subcommand(name, text)->require_subcommand(1);
    selected_actions_[command] = &action;
    return command;
  }

  /// Adds an action to `command`. It has the option `--config`.
  CLI::App* add_action(CLI::App* command, const std::string& name, const std::string& text) {
    auto* selected = selected_actions_.at(command);
    const bool is_default = *selected == name;
    auto* action = command->add_subcommand(name, text + (is_default ? " (the default)" : ""));
    if (is_default) scanner_.set_default_action(action);
    return with_config(
        action->footer("")->preparse_callback([selected, name](std::size_t) { *selected = name; }));
  }

  /// Lets `action` take `min` to `max` positional arguments, which `usage` describes.
  void add_words(CLI::App* action, std::vector<std::string>& words, const char* usage, int min,
                 int max) {
    scanner_.collect_words(action, words);
    action->add_option("WORDS", counted_words_, usage)
        ->expected(std::max(min, 1), max)
        ->required(min > 0)
        ->option_text("...");
  }

  /// Adds the subcommand `run`, whose options are stored in `options` and in logging().
  /// @returns the option `--node`.
  CLI::Option* add_run_command(const char* text, run_options& options) {
    auto* command = add_command("run", text);
    auto* node = command->add_option("-n,--node", options.node,
                                     "Only this node (default: all configured nodes)");
    command
        ->add_option("--stop-wait", options.stop_wait_seconds,
                     "After SIGTERM, serve for up to this many seconds, until the other nodes can "
                     "do without this one")
        ->check(CLI::Range(0, 86'400))
        ->needs(node);
    command->add_option("--ready-fd", options.ready_fd)->group("");
    add_log_options(command, "info");
    return node;
  }

  /// Makes `action` refuse its command line with `problem`, unless `holds` returns true.
  static void require(CLI::App* action, const char* problem, std::function<bool()> holds) {
    action->final_callback([problem, holds = std::move(holds)] {
      if (!holds()) throw CLI::ValidationError{problem};
    });
  }

  /// Adds `--log-format` and `--log-level` to `command`. `default_level` appears in `--help`.
  void add_log_options(CLI::App* command, const char* default_level) {
    command
        ->add_option("--log-format", log_format_, "Log format: text, or json (one object per line)")
        ->check(CLI::IsMember({"text", "json"}))
        ->capture_default_str();
    command
        ->add_option("--log-level", log_level_,
                     "Log level: debug, info, warning, error, or event (cluster events only)")
        ->check(CLI::IsMember({"debug", "info", "warning", "error", "event"}))
        ->default_str(default_level);
  }

  /// Makes execute() call `handler` if the arguments select `command`. Each command needs one.
  void set_handler(const CLI::App* command, command_handler handler) {
    handlers_[command] = std::move(handler);
  }

  /// Parses the arguments, and calls the handler of the selected command, through `run` if that is
  /// given.
  /// @returns the exit code: the result of the handler, exit_usage for invalid arguments, or
  /// exit_failed if the handler throws.
  int execute(int argc, char** argv, const std::function<int(const command_handler&)>& run = {}) {
    try {
      auto arguments = scanner_.scan(parser_, {argv + std::min(argc, 1), argv + argc});
      std::ranges::reverse(arguments);  // CLI11 takes the arguments from the back.
      parser_.parse(arguments);
      const auto& handler = handlers_.at(parser_.get_subcommands().front());
      return run ? run(handler) : handler();
    } catch (const CLI::ParseError& e) {
      return parser_.exit(e) == 0 ? exit_ok : exit_usage;
    } catch (const std::exception& e) {
      return report_failure(parser_.get_name() + ": " + e.what());
    }
  }

  /// Returns the subcommand `name`, which must exist.
  CLI::App* find_command(const char* name) const { return parser_.get_subcommand(name); }
  /// Returns the actions of `command`, or else the command itself.
  static std::vector<CLI::App*> actions_of(CLI::App* command) {
    const auto actions = command->get_subcommands([](CLI::App*) { return true; });
    return actions.empty() ? std::vector{command} : actions;
  }
  /// Returns true if `--config` is given, or if UNDERSTUDY_CONFIG names an existing file.
  bool names_config_file() const {
    std::error_code ignored;
    const auto* selected = &parser_;
    while (!selected->get_subcommands().empty()) selected = selected->get_subcommands().front();
    return selected->count("--config") > 0 || (std::getenv("UNDERSTUDY_CONFIG") != nullptr &&
                                               std::filesystem::exists(config_file_, ignored));
  }
  const std::string& config_file() const { return config_file_; }
  /// Returns the log options. `fallback` is the level if `--log-level` is absent.
  logging_options logging(severity fallback) const {
    return {log_format_ == "json", severity_of(log_level_).value_or(fallback)};
  }

 private:
  CLI::App* with_config(CLI::App* action) {
    action
        ->add_option("-c,--config", config_file_,
                     "The cluster's configuration file (default: $UNDERSTUDY_CONFIG)")
        ->capture_default_str();
    return action;
  }

  CLI::App parser_;
  argument_scanner scanner_;
  std::map<const CLI::App*, command_handler> handlers_;
  std::map<const CLI::App*, std::string*> selected_actions_;  ///< By command.
  std::vector<std::string> counted_words_;  ///< The placeholders of argument_scanner.
  std::string config_file_;
  std::string log_format_ = "text";
  std::string log_level_;
};

}  // namespace understudy
