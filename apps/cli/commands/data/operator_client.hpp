#pragma once
/// The client of actors/admin/http/operator_api.hpp, which `entities` and `pending` share.

#include "apps/cli/commands/cluster_target.hpp"
#include "runtime/core/transport/message.hpp"

#include <nlohmann/json.hpp>

namespace understudy {

using query_parameters = http_query;

/// Ends the command with `code`, after printing the text.
struct command_failure : std::runtime_error {
  explicit command_failure(const std::string& text, int exit_code = exit_usage)
      : std::runtime_error(text), code(exit_code) {}
  int code;
};

/// Each function throws command_failure if it fails. A `path` is relative to /api/v1/.
struct operator_client {
  /// Sends a request that is safe to repeat, so a failover only delays the command. A node waits
  /// for a leader by itself, so a request that has used up the request timeout is not repeated.
  nlohmann::json send(const char* method, const std::string& path, query_parameters query = {},
                      std::string body = {}) const;
  /// Calls `f(page)` for each page, until `f` returns false.
  void for_each_page(const char* method, const std::string& path, const query_parameters& query,
                     const std::function<bool(const nlohmann::json&)>& f) const;
  /// Removes `[SERVICE] RECEIVER` from `words`, and returns SERVICE/RECEIVER. `min` to `max` words
  /// must follow. A receiver that the program lacks counts if it has pending work or a rule.
  std::string take_receiver(std::vector<std::string>& words, std::size_t min, std::size_t max,
                            const std::string& usage) const;

  const app& application;
  const cluster_config& config;
};

/// Like set_cluster_action(), for an `action` that uses a client, and may throw command_failure.
void set_operator_action(const cli_context& context, CLI::App* command,
                         const std::function<void(const operator_client&)>& action);

/// Returns the member `name` of `object` as text, or an empty string if there is none.
std::string field(const nlohmann::json& object, const char* name);
std::string span_text(std::int64_t ms);
std::string time_text(std::int64_t ms);
/// Prints a list of message::WorkItem as a table.
void print_work(const nlohmann::json& items, std::int64_t now_ms);

}  // namespace understudy
