#pragma once
/// The parts of the command line that all server programs share: `--help`, `--version`, `--config`,
/// the subcommands `run`, `certs` and `users`, the log options and the exit codes.
/// understudy::main() and `guard` each add their own subcommands.
///
/// The class has no source file, because every file that includes CLI11 is slow to compile.

#include <understudy/version.hpp>

#include "apps/cli/commands/common.hpp"
#include "runtime/config/command_line.hpp"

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

  /// Adds a subcommand that has the option `--config`.
  CLI::App* add_command(const char* name, const char* text) {
    auto* command = parser_.add_subcommand(name, text);
    command
        ->add_option("-c,--config", config_file_,
                     "The cluster's configuration file (default: $UNDERSTUDY_CONFIG)")
        ->capture_default_str();
    return command;
  }

  /// Adds the subcommand `run`, whose options are stored in `options` and in logging().
  /// @returns the option `--node`.
  CLI::Option* add_run_command(const char* text, run_options& options) {
    auto* command = add_command("run", text);
    auto* node = command->add_option("-n,--node", options.node,
                                     "Only this node (default: all configured nodes)");
    node->check([](const std::string& name) {  // For example, from an unset shell variable.
      return name.empty() ? std::string{"the name is empty"} : std::string{};
    });
    command->add_option("--ready-fd", options.ready_fd)->group("");
    add_log_options(command, "info");
    return node;
  }

  /// Adds the subcommand `certs`, whose options are stored in `options`.
  void add_certs_command(certs_options& options) {
    auto* command =
        add_command("certs", "Create a certificate authority, or a certificate for TLS");
    command->add_option("ACTION", options.action, "init, node or user")
        ->required()
        ->check(CLI::IsMember({"init", "node", "user"}));
    command->add_option("NAME", options.name, "The name of the node or user");
    command->add_option("--dir", options.directory, "The authority's directory")
        ->capture_default_str();
    command->add_option("--days", options.days, "The lifetime (default: 365, and 3650 for init)")
        ->check(CLI::Range(1, 36'500));
    command->add_option("--host", options.hosts, "Another DNS name or IP address of the node")
        ->allow_extra_args(false);
    command
        ->add_option("--permit", options.permitted,
                     "init: sign only for this domain or network, such as 10.0.0.0/8")
        ->allow_extra_args(false);
    command->footer(
        "init writes DIR/ca.crt and DIR/ca.key. node and user write ca.crt, tls.crt and tls.key "
        "to\n"
        "DIR/NAME. Run the command again to renew a certificate; a running node loads the new "
        "files.");
  }

  /// Adds the subcommand `users`, whose options are stored in `options`.
  void add_users_command(users_options& options) {
    auto* command = add_command("users", "List or change the users");
    command
        ->add_option("ACTION", options.action, "list, export, add, set, remove, rotate or retire")
        ->check(CLI::IsMember({"list", "export", "add", "set", "remove", "rotate", "retire"}))
        ->capture_default_str();
    command->add_option("NAME", options.name, "The user to change");
    command->add_option("--role", options.role,
                        "add, set: the role, which is read, write or operate");
    command
        ->add_option("--prefix", options.prefixes,
                     "add, set: limit the user to keys with this prefix")
        ->allow_extra_args(false);
    command->add_option("--group", options.groups, "add, set: a group that handlers see")
        ->allow_extra_args(false);
    command->add_flag("--impersonate", options.may_impersonate,
                      "add, set: allow the user to act for any end user and group");
    command->add_option("--file", options.file, "Use only this users file");
    command->add_flag("--force", options.force, "Allow removing the last operator");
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
      parser_.parse(argc, argv);
      return dispatch();
    } catch (const CLI::ParseError& e) {
      return parser_.exit(e) == 0 ? exit_ok : exit_usage;
    } catch (const std::exception& e) {
      return report_failure(parser_.get_name() + ": " + e.what());
    }
  }

  /// Returns the subcommand `name`, which must exist.
  CLI::App* find_command(const char* name) const { return parser_.get_subcommand(name); }
  /// Returns true if the arguments select the subcommand `name`.
  bool is_selected(const char* name) const { return parser_.got_subcommand(name); }
  /// Returns true if `--config` is given, or if UNDERSTUDY_CONFIG names an existing file.
  bool names_config_file() const {
    std::error_code ignored;
    return parser_.get_subcommands().front()->count("--config") > 0 ||
           (std::getenv("UNDERSTUDY_CONFIG") != nullptr &&
            std::filesystem::exists(config_file_, ignored));
  }
  const std::string& config_file() const { return config_file_; }
  /// Returns the log options. `fallback` is the level if `--log-level` is absent.
  logging_options logging(severity fallback) const {
    return {log_format_ == "json", severity_of(log_level_).value_or(fallback)};
  }

 private:
  CLI::App parser_;
  std::string config_file_;
  std::string log_format_ = "text";
  std::string log_level_;
};

}  // namespace understudy
