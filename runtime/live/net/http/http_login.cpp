#include "runtime/live/net/http/http_login.hpp"

#include "runtime/core/transport/entity_path.hpp"
#include "runtime/live/net/http/end_user_login.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "runtime/ports/http_transport.hpp"

namespace understudy {

namespace {

/// Returns what the Authorization header contains, which is nothing if its scheme is unknown.
credentials credentials_of(const http_request& request) {
  const auto header = request_headers{request}.get("Authorization");
  return header ? parse_authorization(*header) : credentials{};
}

/// Returns the login from the Authorization header, which takes precedence over a certificate.
/// Returns nullopt if the header is invalid.
std::optional<login> login_of(const user_table& table, const http_request& request) {
  const auto header = request.headers.find("Authorization");
  return header == request.headers.end() ? request.client : table.log_in_by_header(header->second);
}

/// Returns true if `request` has the certificate, the name or the secret of one of the users.
bool has_credentials_of_user(const user_table& table, const http_request& request) {
  if (!request.client.user.empty()) return true;
  if (table.users().empty()) return false;
  const auto given = credentials_of(request);
  return table.users().contains(given.name) || table.log_in("", given.secret).has_value();
}

http_response users_pending_response() {
  return http_failure(503, "rejected", "stopping", std::string{users_pending_text},
                      users_pending_code);
}

/// Returns why a client of `admin` needs a login, whatever the setting `anonymous` says. Returns
/// null if the setting applies. `table` may be null.
const char* reason_to_require_login(const node_context& node, const user_table* table,
                                    const http_request& request) {
  if (request.port != http_port::admin) return nullptr;

  // An effect may fetch a URL that a visitor has chosen, and it runs inside the network.
  if (request.headers.contains(effect_header))
    return "an effect needs a login at the address admin; send a user's secret, or call the "
           "address http";

  // The role of a program's visitors must not apply here, where no hook runs and keys are listed.
  // But a cluster whose operators have no login yet must not lose them.
  if (!node.access.authenticate || table == nullptr) return nullptr;
  const bool has_only_anonymous_operators =
      !table->restricts_anonymous() && !table->is_pending() && !table->has_operator();
  if (has_only_anonymous_operators) return nullptr;
  return "log in with a user's secret or certificate, because this program has app::authenticate, "
         "and so `anonymous` applies only at the address http; for the command line, set "
         "UNDERSTUDY_SECRET_FILE";
}

/// Returns the response to a client that has not logged in, and must.
http_response login_required_response(const node_context& node, const http_request& request,
                                      const char* text) {
  node.access.users->report(denial::login_required, "http", request.peer);
  auto response = http_error(401, text);
  response.headers = login_challenge();
  return response;
}

/// Logs the client in as one of the users in `table`, or as the anonymous user.
std::optional<http_response> log_in_user(const node_context& node, const user_table& table,
                                         http_request& request) {
  const auto client = login_of(table, request);
  const auto* rights = client ? table.find(*client) : nullptr;
  if (rights != nullptr && rights->role != user_role::none) {
    request.client = *client;
    return std::nullopt;
  }

  // The login may be valid once the node has received the cluster's users, so allow a retry.
  if (table.is_pending()) return users_pending_response();

  // A client with an entry but no role must log in. Without an entry, its credentials are wrong.
  node.access.users->report(rights != nullptr ? denial::login_required : denial::login_failed,
                            "http", request.peer);
  const bool has_own_login = request.port == http_port::application && node.access.authenticate;
  std::string text =
      "the user or the secret is unknown; check UNDERSTUDY_SECRET_FILE and `users list`";
  if (rights != nullptr && has_own_login)
    text = "log in first";
  else if (rights != nullptr)
    text =
        "log in with a user's secret or certificate; for the command line, set "
        "UNDERSTUDY_SECRET_FILE";
  else if (node.view()->is_provisional)
    text =
        "this node has no data, and knows only the users of its own file, which lacks this login";
  auto response = http_error(401, text);
  response.headers = login_challenge(has_own_login);
  return response;
}

/// Asks app::authenticate about a client that is none of the users. `table` may be null.
std::optional<http_response> log_in_end_user(const node_context& node, const user_table* table,
                                             http_request& request) {
  // Without the cluster's users, the node could show the secret of one of them to the hook.
  if (node.view()->is_provisional || (table != nullptr && table->is_pending()))
    return users_pending_response();

  // These headers would let anybody go around the hook.
  for (const char* each : {caller_header, groups_header})
    if (request.headers.contains(each)) return caller_header_refusal(each);

  if (auto refusal = identify_end_user(node, request)) return refusal;
  if (request.end_user || table == nullptr) return std::nullopt;

  // The client is a visitor. One with a retired secret must still learn that its login has failed.
  if (!is_generated_secret(credentials_of(request).secret)) request.headers.erase("Authorization");
  return log_in_user(node, *table, request);
}

}  // namespace

void drop_ambient_login(http_request& request) {
  request.client = {};
  request.headers.erase("Cookie");
  if (!request_headers{request}.bearer_token()) request.headers.erase("Authorization");
}

std::optional<http_response> identify_client(const node_context& node, http_request& request) {
  const auto table = node.access.users->current();
  const auto* needs_login = reason_to_require_login(node, table.get(), request);
  request.may_be_anonymous = needs_login == nullptr;
  if (is_open_to_all(request)) {
    if (table) request.client = login_of(*table, request).value_or(login{});
    return std::nullopt;
  }

  const bool has_hook = request.port == http_port::application && node.access.authenticate;
  if (has_hook && !(table && has_credentials_of_user(*table, request)))
    return log_in_end_user(node, table.get(), request);
  if (table)
    if (auto refusal = log_in_user(node, *table, request)) return refusal;
  if (needs_login != nullptr && request.client.user.empty())
    return login_required_response(node, request, needs_login);
  return std::nullopt;
}

connection_share share_of(const node_context* node, const http_request& request) {
  if (!is_for_operators(request)) return {share_holder_of(request)};

  // Operators have a share of their own, so that an application which uses their login, or a
  // cluster without users, cannot lock them out.
  const auto table = node != nullptr ? node->access.users->current() : nullptr;
  const auto* rights = table ? table->find(request.client) : nullptr;
  const bool is_operator = !table || (rights != nullptr && rights->role == user_role::operate);
  if (is_operator) return {{"(operators)"}, user_role::operate};
  return {share_holder_of(request)};
}

}  // namespace understudy
