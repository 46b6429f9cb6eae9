#include "apps/lab/check_command.hpp"

#include "runtime/simulation/checkers/history/history_file.hpp"
#include "runtime/simulation/checkers/linearizability.hpp"

#include <CLI/CLI.hpp>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <memory>
#include <new>

namespace lab {

namespace checkers = understudy::checkers;

namespace {

constexpr int exit_linearizable = 0;
constexpr int exit_not_linearizable = 1;
constexpr int exit_unreadable = 2;
constexpr int exit_undecided = 3;

struct check_options {
  std::string model;
  std::string format = "json";
  std::string file;
  std::size_t memory_mib = 1536;
  double seconds = 0;
};

checkers::search_limits limits_of(const check_options& options) {
  checkers::search_limits limits;
  limits.memory_bytes = options.memory_mib << 20u;
  if (options.seconds > 0) {
    using clock = std::chrono::steady_clock;
    const auto end = clock::now() + std::chrono::duration_cast<clock::duration>(
                                        std::chrono::duration<double>{options.seconds});
    limits.should_stop = [end] { return clock::now() >= end; };
  }
  return limits;
}

understudy::result<checkers::history> load_history(const check_options& options,
                                                   checkers::object_model model) {
  const auto format = options.format == "porcupine" ? checkers::history_format::porcupine
                                                    : checkers::history_format::json_lines;
  if (options.file == "-") return checkers::read_history(std::cin, "standard input", model, format);
  std::error_code error;
  if (std::filesystem::is_directory(options.file, error))
    return understudy::failure{understudy::errc::invalid_input,
                               options.file + ": is a directory, not a history"};
  std::ifstream in{options.file, std::ios::binary};
  if (!in)
    return understudy::failure{understudy::errc::invalid_input,
                               options.file + ": cannot be opened for reading"};
  return checkers::read_history(in, options.file, model, format);
}

int print_verdict(const checkers::linearizability_result& result) {
  switch (result.verdict) {
    case checkers::verdict::linearizable:
      std::cout << "linearizable: true" << std::endl;
      return exit_linearizable;
    case checkers::verdict::not_linearizable:
      std::cout << "linearizable: false" << std::endl;
      std::cerr << result.explanation;
      return exit_not_linearizable;
    case checkers::verdict::undecided: break;
  }
  std::cout << "linearizable: undecided" << std::endl;
  std::cerr << result.explanation << "raise the limit with --memory or --seconds\n";
  return exit_undecided;
}

int run_check(const check_options& options) {
  const auto model = *checkers::parse_object_model(options.model);
  const auto loaded = load_history(options, model);
  if (!loaded) {
    std::cerr << loaded.error().text << std::endl;
    return exit_unreadable;
  }
  if ((*loaded).empty()) {
    std::cerr << options.file << ": the history contains no operations" << std::endl;
    return exit_unreadable;
  }
  return print_verdict(checkers::check_linearizable(*loaded, model, limits_of(options)));
}

int check_within_memory(const check_options& options) {
  try {
    return run_check(options);
  } catch (const std::bad_alloc&) {
    std::cout << "linearizable: undecided" << std::endl;
    std::cerr << "the search ran out of memory\n";
    return exit_undecided;
  }
}

constexpr const char* check_footer =
    R"(The history has one JSON object per line, in the order in which the events occurred:
  {"process":0,"type":"invoke","f":"write","key":"x","value":3,"time_ns":17}
  {"process":0,"type":"ok","f":"write","key":"x","value":3,"time_ns":25}
type: invoke, ok, fail (no effect; for a cas: the value did not match) or info (outcome unknown).
f: read, write, cas (value [old,new]) with --model register; get, put, append with --model kv.
See docs/reference/testing.md for the full format.

Exit codes: 0 linearizable, 1 not linearizable, 2 invalid input or command line, 3 undecided.)";

}  // namespace

void add_check_command(CLI::App& app, int& exit_code) {
  auto* command = app.add_subcommand("check", "Check whether a recorded history is linearizable");
  const auto options = std::make_shared<check_options>();
  command->add_option("--model", options->model, "Object model of each key: register or kv")
      ->required()
      ->check(CLI::IsMember({"register", "kv"}));
  command->add_option("--format", options->format, "File format: json or porcupine")
      ->check(CLI::IsMember({"json", "porcupine"}))
      ->capture_default_str();
  command->add_option("--memory", options->memory_mib, "Memory limit of the search, in MiB")
      ->check(CLI::Range(std::size_t{1}, std::size_t{1} << 24u))
      ->capture_default_str();
  command
      ->add_option("--seconds", options->seconds,
                   "Time limit of the search, in seconds; 0 means no limit")
      ->check(CLI::Range(0.0, 1e9))
      ->capture_default_str();
  command->add_option("FILE", options->file, "History file; - reads standard input")->required();
  command->footer(check_footer);
  command->callback([options, &exit_code] { exit_code = check_within_memory(*options); });
}

}  // namespace lab
