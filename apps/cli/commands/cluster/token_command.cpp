#include "apps/cli/commands/cluster/token_command.hpp"

#include "actors/admin/http/token_api.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/live/net/tls/certificate_authority.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <fmt/ranges.h>

#include <cstdlib>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

/// Sends a request about tokens, and reads the response into `reply`.
template <class Reply>
status call_tokens_api(const cluster_config& cluster, const http_request& request, Reply reply) {
  auto response = call_first_reachable(cluster, admin_nodes(cluster), request,
                                       call_timeout(cluster) + std::chrono::seconds{2});
  if (!response) return response.error();
  if (response->status != 200) return failure{errc::invalid_input, explanation_in(*response)};
  return from_json(response->body, reply, unknown_fields::skip);
}

status print_tokens(const cluster_config& cluster) {
  capnp::MallocMessageBuilder arena;
  auto reply = arena.initRoot<message::TokenList>();
  const auto called = call_tokens_api(cluster, {"GET", std::string{tokens_path}, ""}, reply);
  text_table rows{{"ID", "CREATOR", "EXPIRES", "USES LEFT", "REPLACES", "HOSTS"}};
  const auto or_dash = [](const std::string& text) { return text.empty() ? "-" : text; };
  for (const auto each : reply.asReader().getTokens())
    rows.push_back({each.getId(), each.getCreator(), each.getExpiresAt(),
                    std::to_string(each.getUsesLeft()), or_dash(each.getReplaces()),
                    or_dash(fmt::format("{}", fmt::join(read_names(each.getHosts()), " ")))});
  if (called) print(rows);
  return called;
}

status revoke_tokens(const cluster_config& cluster, const std::string& id) {
  capnp::MallocMessageBuilder arena;
  auto reply = arena.initRoot<message::NodeCommandReply>();
  const auto called = call_tokens_api(
      cluster, {"POST", std::string{tokens_path} + "/" + id + "/revoke", ""}, reply);
  if (!called) return called;

  // A node that is behind would still show its view to the holder of the token.
  const auto confirmed = require_confirmation(read_names(reply.asReader().getBehind()));
  if (confirmed) print_line("revoked {}", id == "all" ? "all tokens" : "the token " + id);
  return confirmed;
}

status print_new_token(const cluster_config& cluster, const token_options& options) {
  const auto authority = options.authority.empty()
                             ? std::string{}
                             : create_cluster_authority(options.authority, valid_for_days(365));
  if (!authority) return authority.error();
  const auto body = make_json<message::TokenRequest>([&](auto out) {
    out.setValidSeconds(options.valid_seconds);
    if (!options.replaces.empty()) out.setReplaces(options.replaces);
    if (!options.authority.empty()) out.setAuthority(*authority);
    out.setUses(options.uses);
    write_names(options.hosts, out.initHosts(static_cast<unsigned>(options.hosts.size())));
  });
  capnp::MallocMessageBuilder arena;
  auto reply = arena.initRoot<message::TokenReply>();
  if (auto called = call_tokens_api(cluster, {"POST", std::string{tokens_path}, body}, reply);
      !called)
    return called;
  if (!options.authority.empty())
    print_line(stderr,
               "The cluster has a new intermediate authority, valid for one year. {}/ca.key has "
               "not left this machine.",
               options.authority);
  print_line(stderr, "On the new node, pass this token to run --join with --token-file FILE:");
  print_line("{}", reply.getToken().cStr());
  return done{};
}

status run_token_action(const cluster_config& cluster, const token_options& options) {
  if (options.lists) return print_tokens(cluster);
  if (options.revokes_all) return revoke_tokens(cluster, "all");
  if (!options.revoked_id.empty()) return revoke_tokens(cluster, options.revoked_id);
  return print_new_token(cluster, options);
}

}  // namespace

void add_token_options(CLI::App* action, token_options& token) {
  std::vector earlier{
      action->add_option("--authority", token.authority,
                         "First give the cluster an intermediate authority from this directory"),
      action->add_option("--uses", token.uses, "The number of nodes to admit")
          ->check(CLI::Range(1, 256))
          ->capture_default_str(),
      action->add_option("--host", token.hosts, "A further host for their certificates")
          ->allow_extra_args(false),
      action->add_option("--replace", token.replaces, "Allow only replacing this node"),
      action->add_option("--valid-seconds", token.valid_seconds, "The lifetime")
          ->check(CLI::Range(1, 366 * 86'400))
          ->capture_default_str()};
  const auto check_id = [](const std::string& id) {
    return id.size() == 12 && id.find_first_not_of("0123456789abcdef") == id.npos
               ? ""
               : "pass an id from `nodes token --list`";
  };
  for (auto* alone :
       {action->add_flag("--list", token.lists, "List the valid tokens"),
        action->add_flag("--revoke-all", token.revokes_all, "Revoke all tokens"),
        action->add_option("--revoke", token.revoked_id, "Revoke the token with this id")
            ->check(check_id)}) {
    for (auto* other : earlier) alone->excludes(other);
    earlier.push_back(alone);
  }
  command_parser::require(action, "--replace admits one node; omit --uses",
                          [&token] { return token.replaces.empty() || token.uses == 1; });
}

int run_token_command(const cluster_config& cluster, const token_options& options) {
  if (!cluster.uses_tls() && std::getenv("UNDERSTUDY_TLS") == nullptr)
    return usage_error(std::string{token_needs_tls_text});
  const auto outcome = run_token_action(cluster, options);
  return outcome ? exit_ok : report_failure(outcome.error().text);
}

}  // namespace understudy
