#include "actors/http/http_access.hpp"

#include "actors/http/admin_responses.hpp"
#include "actors/http/operator_api.hpp"
#include "runtime/cluster/user_directory.hpp"
#include "runtime/mutants.hpp"
#include "runtime/net/http/entity_path.hpp"
#include "runtime/node/audit.hpp"
#include "runtime/service/key_set.hpp"

namespace understudy {

namespace {

bool may_impersonate(const user_table& table, const user& client) {
  return client.may_impersonate || (table.users().empty() && !table.is_pending()) ||
         mutant(bug::anybody_impersonates);
}

/// Splits the value of a header at commas, and removes the spaces around each element.
std::vector<std::string> split_header_list(std::string_view list) {
  std::vector<std::string> elements;
  for (std::size_t start = 0, end = 0; end < list.size(); start = end + 1) {
    end = std::min(list.find(',', start), list.size());
    auto element = list.substr(start, end - start);
    element.remove_prefix(std::min(element.find_first_not_of(" \t"), element.size()));
    elements.emplace_back(element.substr(0, element.find_last_not_of(" \t") + 1));
  }
  return elements;
}

/// Returns `json` without white space, and with "..." for the rest of each long member of the
/// top-level object. If only the end of the body were cut, one padded member could hide the others.
std::string summarize_body(std::string_view json) {
  constexpr std::size_t member_bytes_max = 256;
  constexpr std::size_t summary_bytes_max = 16 * member_bytes_max;
  std::string summary;
  std::size_t member_bytes = 0;
  int depth = 0;
  bool is_quoted = false;
  bool is_escaped = false;
  for (const char c : json) {
    if (summary.size() >= summary_bytes_max) return summary + "...";
    if (c == '"' && !is_escaped) is_quoted = !is_quoted;
    is_escaped = c == '\\' && !is_escaped;
    if (c == ' ' || (c >= '\t' && c <= '\r')) continue;
    if (!is_quoted && depth == 1 && (c == ',' || c == '}')) member_bytes = 0;
    if (!is_quoted) depth += (c == '{' || c == '[') - (c == '}' || c == ']');
    if (member_bytes < member_bytes_max) summary += c;
    if (member_bytes++ == member_bytes_max) summary += "...";
  }
  return summary;
}

}  // namespace

std::optional<http_response> http_access::identify_caller(const http_request& request) {
  const auto name = request.headers.find(caller_header);
  const auto groups = request.headers.find(groups_header);
  const auto absent = request.headers.end();
  if (name == absent && groups == absent) {
    if (!client_.user.empty()) caller_ = {client_.user, rights()->groups};
    return std::nullopt;
  }
  if (const auto table = node_->current_users(); table && !may_impersonate(*table, *rights()))
    return refuse("the permission to impersonate, because the request names another caller");
  if (name == absent)
    return http_error(400, groups_header + std::string{" needs the header "} + caller_header);
  principal named{name->second};
  if (groups != absent) named.groups = split_header_list(groups->second);
  if (const auto problem = validate_principal(named); !problem.empty())
    return http_error(400, problem);
  caller_ = std::move(named);
  is_impersonating_ = true;
  return std::nullopt;
}

std::shared_ptr<const user> http_access::rights() const {
  static const auto unrestricted = std::make_shared<const user>(user{.role = user_role::operate});
  const auto table = node_->current_users();
  if (!table) return unrestricted;
  const auto* found = table->find(client_);
  const bool vouches =
      found != nullptr &&
      (is_impersonating_ ? may_impersonate(*table, *found)
                         : caller_.name.empty() || caller_.groups == found->groups);
  return vouches ? std::shared_ptr<const user>{table, found} : std::make_shared<user>();
}

bool http_access::restrict_to_role(submit_options& options, bool is_replicated) const {
  if (rights()->role >= user_role::write) return true;
  options.read_only = true;
  options.idempotency_key = 0;  // A read needs no entry in the reply cache.
  return is_replicated;
}

http_response http_access::refuse(std::string_view needed) const {
  const bool is_anonymous = client_.user.empty();
  if (node_->users)
    node_->users->report(is_anonymous ? denial::login_required : denial::not_permitted, "http",
                         peer_, client_.user);
  auto response = http_failure(
      is_anonymous ? 401 : 403, "rejected", "notPermitted",
      "the request needs " + std::string{needed} +
          (is_anonymous ? "; log in"
                        : "; check the rights of " + client_.user + " with `users list`"));
  if (is_anonymous) response.headers = login_challenge();
  return response;
}

std::optional<http_response> http_access::check_by_default(const http_request& request,
                                                           const http_reply& reply) const {
  // Dead letters and pending work contain private messages.
  if (request.method == "GET" && !request.path.starts_with("/api/v1/dead-letters/") &&
      !is_operator_path(request.path)) {
    if (is_open_to_all(request) || allows(user_role::read)) return std::nullopt;
    return refuse("the role read for all keys");
  }
  if (!allows(user_role::operate)) return refuse("the role operate");
  auto action = request.method + " " + encode_target(request);
  if (const auto body = summarize_body(request.body); !body.empty())
    action += " " + escape_key(body);
  audit(std::move(action), reply);
  return std::nullopt;
}

void http_access::audit(std::string action, const http_reply& reply) const {
  using outcome = audit_record::outcome;
  reply.on_send([record = std::make_shared<audit_record>(*node_, client_.user, peer_,
                                                         std::move(action))](int status) {
    record->finish(status < 300                     ? outcome::ok
                   : status == 500 || status == 504 ? outcome::unknown
                                                    : outcome::failed);
  });
}

}  // namespace understudy
