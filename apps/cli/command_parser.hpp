#pragma once
/// The parts of the command line that all server programs share: `--help`, `--version`, `--config`,
/// the subcommands `run`, `certs` and `users`, the log options and the exit codes.
/// understudy::main() and `guard` each add their own subcommands.
///
/// A command such as `users` has actions such as `add`. Each action is a subcommand that declares
/// only the options that it uses, so that no option can be ignored.
///
/// The class has no source file, because every file that includes CLI11 is slow to compile.

#include <understudy/version.hpp>

#include "apps/cli/argument_scanner.hpp"
#include "apps/cli/commands/common.hpp"
#include "runtime/config_file/command_line.hpp"

#include <CLI/CLI.hpp>

#include <cstdlib>
#include <filesystem>
#include <functional>
#include <string>

namespace understudy {

class command_parser {
 public:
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

  /// Adds the subcommand `certs`, whose options are stored in `options`.
  void add_certs_command(certs_options& options) {
    auto* command = add_command_with_actions(
        "certs", "Create a certificate authority, or a certificate for TLS", options.action);
    auto* init = add_action(command, "init", "Create a certificate authority");
    init->add_option("--permit", options.permitted,
                     "Sign only for this domain or network, such as 10.0.0.0/8")
        ->allow_extra_args(false);
    auto* node = add_action(command, "node", "Issue the certificate of a node");
    node->add_option("NAME", options.name, "The name of the node")->required();
    node->add_option("--host", options.hosts, "Another DNS name or IP address of the node")
        ->allow_extra_args(false);
    auto* user = add_action(command, "user", "Issue the certificate of a user");
    user->add_option("NAME", options.name, "The name of the user")->required();
    for (auto* each : {init, node, user}) {
      each->add_option("--dir", options.directory, "The authority's directory")
          ->capture_default_str();
      each->add_option("--days", options.days, "The lifetime")
          ->check(CLI::Range(1, 36'500))
          ->default_str(each == init ? "3650" : "365");
    }
    command->footer(
        "init writes DIR/ca.crt and DIR/ca.key. node and user write ca.crt, tls.crt and tls.key "
        "to\n"
        "DIR/NAME. Run the command again to renew a certificate; a running node loads the new "
        "files.");
  }

  /// Adds the subcommand `users`, whose options are stored in `options`.
  void add_users_command(users_options& options) {
    auto* command = add_command_with_actions("users", "List or change the users", options.action);
    add_action(command, "list", "Print the users with their rights");
    add_action(command, "export", "Print a users file");
    auto* add = add_action(command, "add", "Add a user, and print the secret");
    auto* set = add_action(command, "set", "Replace all rights of a user");
    auto* remove = add_action(command, "remove", "Remove a user");
    auto* rotate = add_action(command, "rotate", "Add a second secret, and print it");
    auto* retire = add_action(command, "retire", "Remove the older of two secrets");
    for (auto* each : {add, set, remove, rotate, retire})
      each->add_option("NAME", options.name, "The name of the user")->required();
    for (auto* each : {add, set}) {
      each->add_option("--role", options.role, "The user's role")
          ->required()
          ->check(CLI::IsMember({"read", "write", "operate"}));
      each->add_option("--prefix", options.prefixes, "Limit the user to keys with this prefix")
          ->allow_extra_args(false);
      each->add_option("--group", options.groups, "A group that handlers see")
          ->allow_extra_args(false);
      each->add_flag("--impersonate", options.may_impersonate,
                     "Allow the user to act for any end user and group");
    }
    for (auto* each : {set, remove})
      each->add_flag("--force", options.force, "Allow taking away the last operator");
    for (auto* each : actions_of("users"))
      each->add_option("--file", options.file, "Use only this users file, and not the cluster");
    command->footer(
        "add and rotate print a new secret on the last line. After rotate, both secrets are\n"
        "valid until retire removes the older secret. export prints a users file.\n"
        "The other commands log in with the secret in the file UNDERSTUDY_SECRET_FILE.");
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

  /// Parses the arguments and calls `dispatch`, which executes the selected subcommand.
  /// @returns the exit code: the result of `dispatch`, exit_usage for invalid arguments, or
  /// exit_failed if `dispatch` throws.
  int execute(int argc, char** argv, const std::function<int()>& dispatch) {
    try {
      auto arguments = scanner_.scan(parser_, {argv + std::min(argc, 1), argv + argc});
      std::ranges::reverse(arguments);  // CLI11 takes the arguments from the back.
      parser_.parse(arguments);
      return dispatch();
    } catch (const CLI::ParseError& e) {
      return parser_.exit(e) == 0 ? exit_ok : exit_usage;
    } catch (const std::exception& e) {
      return report_failure(parser_.get_name() + ": " + e.what());
    }
  }

  /// Returns the subcommand `name`, which must exist.
  CLI::App* find_command(const char* name) const { return parser_.get_subcommand(name); }
  /// Returns the actions of the command `name`, or else the command itself.
  std::vector<CLI::App*> actions_of(const char* name) const {
    const auto actions = find_command(name)->get_subcommands([](CLI::App*) { return true; });
    return actions.empty() ? std::vector{find_command(name)} : actions;
  }
  /// Returns true if the arguments select the subcommand `name`.
  bool is_selected(const char* name) const { return parser_.got_subcommand(name); }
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
  std::map<const CLI::App*, std::string*> selected_actions_;  ///< By command.
  std::vector<std::string> counted_words_;  ///< The placeholders of argument_scanner.
  std::string config_file_;
  std::string log_format_ = "text";
  std::string log_level_;
};

}  // namespace understudy
