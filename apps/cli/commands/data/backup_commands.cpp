// The subcommands `backup` and `restore`.
#include "actors/admin/http/backup_api.hpp"
#include "actors/cluster/backup/hold.hpp"
#include "actors/cluster/backup/restore_backup.hpp"
#include "actors/cluster/backup/take_backup.hpp"
#include "actors/cluster/schemas/schema_rules.hpp"
#include "actors/service_api/responses.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster/init_command.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "apps/cli/commands/common.hpp"
#include "runtime/core/transport/posix_error.hpp"
#include "runtime/core/transport/quiet_thread.hpp"
#include "runtime/live/posix/atomic_file.hpp"
#include "runtime/live/posix/live_clock.hpp"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <cctype>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <poll.h>
#include <random>
#include <sys/stat.h>
#include <unistd.h>

namespace understudy {

namespace {

struct backup_command_options {
  std::string to;    ///< The file to create or replace, or "-" for the standard output.
  std::string node;  ///< The preferred source of the records. Empty selects the first node.
  bool best_effort = false;
  bool freeze = false;
  bool unfreeze = false;  ///< If true, the command takes no backup.
};

struct restore_command_options {
  std::string from;
  bool verify_only = false;
  bool resume = false;  ///< Without `from`, the command restores nothing.
  std::string accepted_schema_change;
};

std::atomic<bool> is_transfer_interrupted{false};

/// Lets the first SIGINT or SIGTERM end the command in order, so that the command releases the
/// nodes and deletes its temporary file. A second signal ends the process.
void catch_interruptions() {
  struct sigaction action {};
  action.sa_handler = [](int) { is_transfer_interrupted = true; };
  action.sa_flags = static_cast<int>(SA_RESETHAND);
  for (const int number : {SIGINT, SIGTERM}) {
    ::sigaction(number, &action, nullptr);
    unblock_signal(number);
  }
  std::signal(SIGPIPE, SIG_IGN);
}

failure interruption() {
  return {errc::io_failed, "stopped by a signal"};
}

std::uint64_t random_attempt_id() {
  std::random_device source;
  return std::uint64_t{source()} << 32 | source();
}

std::string describe_size(const backup::totals& size) {
  return fmt::format("{} record{}, {:.1f} MiB", size.records, size.records == 1 ? "" : "s",
                     static_cast<double>(size.bytes) / (1 << 20));
}

/// Prints the progress to stderr: in place on a terminal, otherwise one line every two seconds.
class progress_display {
 public:
  progress_display() = default;
  progress_display(const progress_display&) = delete;
  ~progress_display() { clear(); }

  void show(const std::string& text) {
    const auto now = std::chrono::steady_clock::now();
    if (now - last_shown_ < std::chrono::milliseconds{is_terminal_ ? 200 : 2000}) return;
    last_shown_ = now;
    clear();
    print_text(stderr, text, is_terminal_ ? "" : "\n");
  }
  void clear() const {
    if (is_terminal_) print_text(stderr, "", "\r\033[K");
  }

 private:
  bool is_terminal_ = ::isatty(STDERR_FILENO) == 1;
  std::chrono::steady_clock::time_point last_shown_ = std::chrono::steady_clock::now();
};

/// Sends a serialized BackupRequest to `node`. See backup::transport::call.
result<std::string> call_over_http(const cluster_config& config, const std::string& node,
                                   std::string request, bool is_probe) {
  auto response = call_node(config, *config.find_node(node),
                            {"POST", std::string{backup::api_path}, std::move(request)},
                            is_probe ? config.timing.request_timeout
                                     : backup::step_timeout(config.timing) + event_loop_grace);
  if (!response) return response.error();
  if (response->status == 200) return std::move(response->body);
  if (response->status == 401 || response->status == 403)
    return failure{errc::invalid_config, response->body};
  return failure{errc::unreachable, explanation_in(*response)};
}

backup::transport admin_transport(const cluster_config& config, const std::string& preferred) {
  backup::transport nodes{
      {},
      [&config](const std::string& node, std::string request, bool is_probe) {
        return call_over_http(config, node, std::move(request), is_probe);
      },
      [](std::chrono::milliseconds delay) { ::poll(nullptr, 0, static_cast<int>(delay.count())); }};
  for (const auto* each : admin_nodes(config))
    nodes.nodes.insert(each->name == preferred ? nodes.nodes.begin() : nodes.nodes.end(),
                       each->name);
  return nodes;
}

/// Returns true if `descriptor` is open for `file`.
bool is_open_for(int descriptor, const struct stat& file) {
  struct stat opened {};
  return ::fstat(descriptor, &opened) == 0 && opened.st_dev == file.st_dev &&
         opened.st_ino == file.st_ino;
}

/// Returns true if `path` is "-", or leads to the standard output, as /dev/stdout does.
bool is_standard_output(const std::string& path) {
  struct stat target {};
  return path == "-" || (::stat(path.c_str(), &target) == 0 && is_open_for(STDOUT_FILENO, target));
}

/// Checks that the standard output will hold the backup, and nothing else.
status check_standard_output(const std::string& path) {
  const auto refusal = [&](const char* advice) {
    return failure{errc::invalid_input, "--to " + path + ": " + advice};
  };
  struct stat output {};
  const bool is_open = ::fstat(STDOUT_FILENO, &output) == 0;
  if (!is_open || S_ISCHR(output.st_mode))
    return refusal("redirect the standard output to a file or a pipe");
  if (is_open_for(STDERR_FILENO, output))
    return refusal("the messages would damage the backup; redirect the standard error elsewhere");
  if (S_ISREG(output.st_mode) && output.st_size > 0)
    return refusal("the standard output is a file that is not empty; write > in place of >>");
  return done{};
}

/// The target of a backup: a regular file that is replaced atomically, or a stream.
class backup_target {
 public:
  status open(const std::string& path) {
    name_ = path == "-" ? "the standard output" : path;
    struct stat info {};
    is_output_ = is_standard_output(path);
    if (is_output_)
      if (auto usable = check_standard_output(path); !usable) return usable;
    if (is_output_ || (::stat(path.c_str(), &info) == 0 && !S_ISREG(info.st_mode))) {
      stream_ = owned_socket{is_output_ ? ::dup(STDOUT_FILENO)
                                        : ::open(path.c_str(), O_WRONLY | O_CLOEXEC)};
      return stream_ ? status{done{}} : posix_failure("write", name_, errno);
    }
    auto created = atomic_file::create(path, 0600);
    if (!created) return created.error();
    file_.emplace(std::move(*created));
    return done{};
  }

  status append(std::string_view bytes) {
    if (is_transfer_interrupted) return interruption();
    return file_ ? file_->append(bytes) : write_fully(stream_.get(), bytes, name_);
  }
  status commit() { return file_ ? file_->commit() : status{done{}}; }
  const std::string& name() const { return name_; }
  /// Returns where to print, so that no text ends up in the backup.
  std::FILE* messages() const { return is_output_ ? stderr : stdout; }

 private:
  std::string name_;
  bool is_output_ = false;
  std::optional<atomic_file> file_;
  owned_socket stream_;
};

result<backup::byte_source> open_backup_file(const std::string& path) {
  if (path == "-" && ::isatty(STDIN_FILENO) == 1)
    return failure{errc::invalid_input,
                   "--from -: redirect the standard input from a file or a pipe"};
  const auto input = std::make_shared<owned_socket>(
      path == "-" ? ::dup(STDIN_FILENO) : ::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  struct stat info {};
  if (!*input || ::fstat(input->get(), &info) != 0) return posix_failure("read", path, errno);
  if (S_ISDIR(info.st_mode)) return posix_failure("read", path, EISDIR);
  const bool is_file = S_ISREG(info.st_mode);
  const auto read = [input, path, is_file](std::uint64_t offset,
                                           std::size_t count) -> result<std::string> {
    std::string bytes;
    // The buffer grows with the data, because a damaged length must not allocate 512 MiB.
    for (ssize_t received = 1; received != 0 && bytes.size() < count;) {
      if (is_transfer_interrupted) return interruption();
      const auto filled = bytes.size();
      bytes.resize(std::min(count, filled + (64u << 10)));
      received = is_file ? ::pread(input->get(), bytes.data() + filled, bytes.size() - filled,
                                   static_cast<off_t>(offset + filled))
                         : ::read(input->get(), bytes.data() + filled, bytes.size() - filled);
      if (received < 0 && errno != EINTR) return posix_failure("read", path, errno);
      bytes.resize(filled + static_cast<std::size_t>(std::max<ssize_t>(received, 0)));
    }
    return bytes;
  };
  return backup::byte_source{
      path == "-" ? "the standard input" : path,
      is_file ? std::optional{static_cast<std::uint64_t>(info.st_size)} : std::nullopt, read};
}

void print_backup_warnings(const backup::manifest& content) {
  for (const auto& each : content.warnings)
    print_line(stderr, "warning: the backup may lack writes or messages: {}", each);
}

std::string describe_backup(const backup::manifest& content, const backup::totals& size) {
  std::string services;
  for (const auto& [name, count] : content.partitions)
    services += fmt::format("{}{} with {} partition{}", services.empty() ? "" : ", ", name, count,
                            count == 1 ? "" : "s");
  return fmt::format("{}cluster {} at {:%Y-%m-%d %H:%M:%S} UTC: {}; {}",
                     content.is_frozen ? "frozen " : "", content.cluster,
                     fmt::gmtime(static_cast<std::time_t>(content.created_ms / 1000)), services,
                     describe_size(size));
}

int unfreeze(const cluster_config& config) {
  const auto outcome = backup::unfreeze_cluster(admin_transport(config, {}), random_attempt_id());
  if (!outcome) return report_failure("the cluster may still be frozen: " + outcome.error().text);
  print_line("cluster {} is not frozen any more", config.name);
  return exit_ok;
}

/// Takes a backup, if possible without the nodes of the `minority`. With several writers, such a
/// node may have writes that no quorum has acknowledged, and that the others cannot get.
result<backup::backup_report> take_backup_from_majority(const backup::transport& all,
                                                        const std::vector<std::string>& minority,
                                                        const backup::backup_options& options,
                                                        backup_target& target) {
  bool has_written = false;
  const auto write = [&](std::string_view bytes) {
    has_written = true;
    return target.append(bytes);
  };
  if (!minority.empty() && !options.freezes && !options.best_effort) {
    auto majority = all;
    for (const auto& each : minority) std::erase(majority.nodes, each);
    auto report = backup::take_backup(majority, options, write);
    if (report || has_written) return report;
  }
  // The minority may have the only replica of a partition.
  return backup::take_backup(all, options, write);
}

int run_backup_command(const discovered_cluster& found, const backup_command_options& options) {
  const auto& config = found.config;
  if (options.unfreeze) return unfreeze(config);
  if (!options.node.empty() && admin_nodes(config, options.node).empty())
    return usage_error("--node: there is no node " + options.node + " with an admin address");
  backup_target target;
  if (const auto opened = target.open(options.to); !opened) return usage_error(opened.error().text);
  catch_interruptions();
  progress_display progress;
  const auto report = take_backup_from_majority(
      admin_transport(config, options.node), found.minority,
      {.backup_id = random_attempt_id(),
       .cluster = config.name,
       .now_ms = wall_clock_ms(),
       .best_effort = options.best_effort,
       .freezes = options.freeze,
       .on_progress = [&](auto& size) { progress.show("copying: " + describe_size(size)); }},
      target);
  progress.clear();
  if (!report) return report_failure("no backup was written: " + report.error().text);
  if (const auto saved = target.commit(); !saved)
    return report_failure(fmt::format("the backup has failed: {}{}{}", saved.error().text,
                                      options.freeze ? "; " : "",
                                      options.freeze ? backup::frozen_cluster_advice : ""));
  print_backup_warnings((*report).content);
  print_line(target.messages(), "saved to {}: {}", target.name(),
             describe_backup((*report).content, (*report).size));
  if (options.freeze)
    print_line(stderr, "cluster {} is frozen; `backup --unfreeze` lets it continue", config.name);
  return exit_ok;
}

std::string quote_for_shell(std::string_view word) {
  const auto is_plain = [](unsigned char c) {
    return std::isalnum(c) || std::strchr("/.,:=_-@", c);
  };
  if (!word.empty() && std::ranges::all_of(word, is_plain)) return std::string{word};
  std::string quoted = "'";
  for (const char c : word) quoted += c == '\'' ? std::string{"'\\''"} : std::string{c};
  return quoted + "'";
}

/// Returns the command that resumes the cluster which the command line `arguments` has restored.
std::string resume_command_line(std::span<char*> arguments) {
  std::string line;
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    const std::string_view word = arguments[i];
    const auto option = word.substr(0, word.find('='));
    const bool is_about_file = option == "--from" || option == "--accept-schema-change";
    if (!is_about_file)
      line += quote_for_shell(word) + ' ';
    else if (option == word)
      ++i;  // The value is a word of its own.
  }
  return line + "--resume";
}

int resume(const cluster_config& config) {
  const auto work = backup::resume_cluster(admin_transport(config, {}), random_attempt_id());
  if (!work) return report_failure("cannot resume the work: " + work.error().text);
  if ((*work).empty())
    print_line("cluster {} holds no work", config.name);
  else
    print_line("cluster {} has resumed {}", config.name, *work);
  return exit_ok;
}

/// Lets the restore create the cluster `found`, if its nodes wait for `init`.
void plan_creation(const discovered_cluster& found, backup::restore_options& settings) {
  const bool waits_for_init = !found.contact.empty() && found.view->generation() == 0;
  if (!waits_for_init) return;
  for (const auto& each : found.config.services)
    settings.planned_partitions[each.name] = each.partitions;
  settings.create_cluster = [&found]() -> status {
    const auto created = create_listed_cluster(found.config, /*is_on_hold=*/true);
    return created ? status{done{}} : created.error();
  };
}

/// Checks that a cluster of `application` could take a backup with `content`.
status check_program(const app& application, const backup::manifest& content,
                     const restore_command_options& options) {
  for (const auto& [name, count] : content.partitions)
    if (std::ranges::count(application.services, name, &service::name) == 0)
      return backup::missing_service_error(name, "this program");
  const auto types = describe_stored_types(application.services, application.version);
  const auto merged = add_schemas_to_backup(content.schemas, types, options.accepted_schema_change);
  return merged ? status{done{}} : merged.error();
}

/// `found` is null if and only if `options.verify_only` is set.
int run_restore_command(const cli_context& context, const discovered_cluster* found,
                        const restore_command_options& options) {
  const auto& application = context.application;
  const auto source = open_backup_file(options.from);
  if (!source) return usage_error(source.error().text);
  catch_interruptions();
  progress_display progress;
  backup::restore_options settings{
      random_attempt_id(), application.services,
      [&](backup::restore_phase phase, const backup::totals& size) {
        const auto total = (*source).size;
        progress.show(fmt::format("{}: {}{}",
                                  phase == backup::restore_phase::verifying   ? "verifying"
                                  : phase == backup::restore_phase::surveying ? "planning"
                                                                              : "restoring",
                                  describe_size(size),
                                  total ? fmt::format(", {} %", 100 * size.bytes / *total) : ""));
      },
      options.accepted_schema_change, options.resume};
  if (found) plan_creation(*found, settings);
  const auto report =
      options.verify_only
          ? backup::verify_backup(*source, settings)
          : backup::restore_backup(admin_transport(found->config, {}), *source, settings);
  progress.clear();
  if (!report) return report_failure(report.error().text);
  if (options.verify_only)  // A restore checks the programs of the nodes instead.
    if (const auto readable = check_program(application, (*report).content, options); !readable)
      return report_failure(options.from + " is intact, but " + readable.error().text);
  print_backup_warnings((*report).content);
  if ((*report).content.schemas.empty())
    print_line(stderr,
               "warning: the backup has no schemas, so the program was not compared with them");
  print_line("{} {}: {}", options.verify_only ? "verified" : "restored", options.from,
             describe_backup((*report).content, (*report).size));
  for (const auto& [name, count] : (*report).multiplied)
    print_line("{} now has {} partitions", name, count);
  if (!(*report).multiplied.empty() && !(*report).content.is_frozen)
    print_line(
        stderr,
        "warning: the backup was taken without --freeze, and lacks the old cluster's later writes");
  if (!(*report).held_work.empty()) {
    print_line("cluster {} holds {}; once the original cluster is frozen or gone, run:",
               found->config.name, (*report).held_work);
    print_line("  {}", resume_command_line(context.arguments));
  }
  return exit_ok;
}

}  // namespace

void define_backup_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<backup_command_options>();
  auto* command = parser.add_command("backup", "Write the data of the running cluster to one file");
  command->add_option("--to", options->to, "The file to write, or - for the standard output");
  command->add_option("-n,--node", options->node,
                      "Prefer this node's replicas (default: the first reachable node)");
  command->add_flag("--best-effort", options->best_effort,
                    "Save the available data even if acknowledged writes may be missing");
  command
      ->add_flag("--freeze", options->freeze,
                 "First stop all requests and background work, in order to move to a new cluster")
      ->excludes("--best-effort");
  command
      ->add_flag("--unfreeze", options->unfreeze, "Let a frozen cluster continue; take no backup")
      ->excludes("--to", "--node", "--best-effort", "--freeze");
  parser.require(command, "--to is required",
                 [options] { return options->unfreeze || !options->to.empty(); });
  command->footer(
      "The backup holds every write that was acknowledged before the command started. Without\n"
      "--freeze, clients are not paused. An existing file is replaced only by a complete "
      "backup.");
  set_cluster_action(context, command, [options](const discovered_cluster& found) {
    return run_backup_command(found, *options);
  });
}

void define_restore_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<restore_command_options>();
  auto* command = parser.add_command("restore", "Load a backup into running, empty nodes");
  command->add_option("--from", options->from, "The backup file, or - for the standard input");
  command->add_flag("--verify-only", options->verify_only,
                    "Check and describe the file, without contacting a cluster");
  command
      ->add_option("--accept-schema-change", options->accepted_schema_change,
                   "Restore despite the incompatible change of stored types with this id")
      ->needs("--from");
  command
      ->add_flag("--resume", options->resume,
                 "Start the effects, sends to actors, timers and singletons that a restore holds")
      ->excludes("--verify-only");
  parser.require(command, "--from is required", [options, command] {
    // An empty --from, as from an unset variable, must not resume without a restore.
    return !options->from.empty() || (options->resume && command->count("--from") == 0);
  });
  command->footer(
      "The cluster may have other nodes and another replication pattern than the backed-up one,\n"
      "and the same `partitions` or a multiple. The cluster rejects requests until the restore\n"
      "has finished. After an interruption, run the command again. The restored cluster\n"
      "does not act on the world until --resume, which also works later, without --from.");
  const auto target = std::make_shared<cluster_target>(context, command);
  command->get_option("--admin")->excludes("--verify-only");
  parser.set_handler(command, [&context, options, target] {
    if (options->verify_only) return run_restore_command(context, nullptr, *options);
    return target->with_cluster([&](const discovered_cluster& found) {
      if (options->from.empty()) return resume(found.config);
      return run_restore_command(context, &found, *options);
    });
  });
}

}  // namespace understudy
