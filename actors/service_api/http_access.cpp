#include "actors/service_api/http_access.hpp"

#include "actors/service_api/responses.hpp"
#include "runtime/core/transport/entity_path.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "runtime/node/telemetry/audit.hpp"

namespace understudy {

namespace {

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

/// Returns what the audit log records for a response with the HTTP status `status`.
audit_record::outcome audit_outcome_of_status(int status) {
  using outcome = audit_record::outcome;
  // With 202, the command is only queued, and may still be refused.
  if (status == 202 || status == 500 || status == 504) return outcome::unknown;
  return status < 300 ? outcome::ok : outcome::failed;
}

}  // namespace

http_access::http_access(const node_context& node, const http_request& request)
    : node_(&node),
      client_(request.client),
      peer_(request.peer),
      port_(request.port),
      kind_(kind_of(node, request)),
      holder_(share_holder_of(request).id(node.identity->id())),
      may_be_anonymous_(request.may_be_anonymous),
      is_public_(is_from_public(request)) {}

http_access::client_kind http_access::kind_of(const node_context& node,
                                              const http_request& request) {
  if (request.is_from_program || request.end_user) return client_kind::vouched;
  const bool is_visitor = is_from_public(request) && node.access.authenticate;
  return is_visitor ? client_kind::visitor : client_kind::user;
}

/// Without users, nobody has the permission, so it goes to the operators, who could give it to
/// themselves. The port `http` has no operators.
bool http_access::may_impersonate(const user_table* table, const user& client) const {
  // An operator could take the secret of any user, so a replay gives it no further right.
  if (is_replay_) return port_ == http_port::admin && client.role == user_role::operate;
  if (client.may_impersonate) return true;
  const bool has_no_users = table == nullptr || (table->users().empty() && !table->is_pending());
  return has_no_users && port_ == http_port::admin && client.role == user_role::operate;
}

/// A handler sees only a name. Whoever registered as ann would get the data of the operator ann.
bool http_access::is_reserved(const user_table* table, const principal& end_user) const {
  return !is_replay_ && table != nullptr && table->users().contains(end_user.name);
}

std::optional<http_response> http_access::act_for(principal end_user) {
  if (is_reserved(node_->access.users->current().get(), end_user))
    return http_failure(403, "rejected", "forbidden", std::string{reserved_name_text},
                        "reserved_name");
  caller_ = std::move(end_user);
  is_impersonating_ = true;
  return std::nullopt;
}

std::optional<http_response> http_access::identify_caller(const http_request& request) {
  if (request.end_user) {
    if (auto refusal = act_for(*request.end_user)) return refusal;
    if (!has_expired()) return std::nullopt;
    return http_failure(403, "rejected", "forbidden", "the login has expired", "expired");
  }

  const auto name = request.headers.find(caller_header);
  const auto groups = request.headers.find(groups_header);
  const auto absent = request.headers.end();

  // A replay may name any caller, because the journal may hold the write of any user.
  is_replay_ = name != absent && request.headers.contains(replay_header);
  if (is_replay_ && !may_impersonate(/*table=*/nullptr, *rights()))
    return refuse("the role operate, because the request replays a lost write");

  // Without these headers, the user is the caller. An empty name stands for a visitor, which a
  // client without a login is anyway.
  const bool names_visitor = name != absent && name->second.empty() && groups == absent;
  if ((name == absent && groups == absent) || (names_visitor && client_.user.empty())) {
    if (!client_.user.empty()) caller_ = {client_.user, rights()->groups};
    return std::nullopt;
  }

  // The request names an end user. Check the permission first, and then the headers.
  if (!may_impersonate(node_->access.users->current().get(), *rights()))
    return refuse("a user with --impersonate, because the request names another caller");
  if (names_visitor) return act_for({});
  if (name == absent)
    return http_error(400, groups_header + std::string{" needs the header "} + caller_header);
  principal named{name->second};
  if (groups != absent) named.groups = split_header_list(groups->second);
  if (const auto valid = validate_principal(named); !valid)
    return http_error(400, valid.error().text);
  return act_for(std::move(named));
}

bool http_access::has_expired() const {
  if (!caller_.expires_at) return false;
  const auto since_epoch = caller_.expires_at->time_since_epoch();
  return std::chrono::floor<std::chrono::milliseconds>(since_epoch).count() <=
         node_->ports.clock->wall_ms();
}

std::shared_ptr<const user> http_access::rights() const {
  auto granted = rights_of_user();
  if (port_ == http_port::admin || granted->role != user_role::operate) return granted;

  // Operators act only through the admin port, so that exposing the port `http` exposes no
  // operation.
  auto reduced = std::make_shared<user>(*granted);
  reduced->role = user_role::write;
  return reduced;
}

std::shared_ptr<const user> http_access::rights_of_user() const {
  // These users are never destroyed, because a socket thread may use them while the process exits.
  static const auto& unrestricted =
      *new auto(std::make_shared<const user>(user{.role = user_role::operate}));
  static const auto& program = *new auto(
      std::make_shared<const user>(user{.role = user_role::write, .may_impersonate = true}));
  if (client_.user.empty() && !may_be_anonymous_) return std::make_shared<user>();
  const auto table = node_->access.users->current();

  // A user may have got the end user's name since act_for().
  if (is_impersonating_ && is_reserved(table.get(), caller_)) return std::make_shared<user>();
  if (kind_ == client_kind::vouched) return program;
  if (!table) return unrestricted;

  // A user who has been removed since the login has no role.
  const auto* found = table->find(client_);
  if (found == nullptr) return std::make_shared<user>();

  // Neither has a user who could no longer send the request with the same caller.
  const bool vouches = is_impersonating_ ? may_impersonate(table.get(), *found)
                                         : caller_.name.empty() || caller_.groups == found->groups;
  if (!vouches) return std::make_shared<user>();

  // The pointer shares ownership of the table that contains the user.
  return std::shared_ptr<const user>{table, found};
}

bool http_access::restrict_to_role(submit_options& options, bool is_replicated) const {
  if (rights()->role >= user_role::write) return true;
  options.read_only = true;
  options.idempotency_key = 0;  // A read needs no entry in the reply cache.
  return is_replicated;
}

http_response http_access::refuse(std::string_view needed) const {
  const bool is_anonymous = client_.user.empty();
  node_->access.users->report(is_anonymous ? denial::login_required : denial::not_permitted, "http",
                              peer_, client_.user);

  // A login may help an anonymous client, so it gets a challenge.
  auto response = http_failure(
      is_anonymous ? 401 : 403, "rejected", "notPermitted",
      "the request needs " + std::string{needed} +
          (is_anonymous ? "; log in"
                        : "; check the rights of " + client_.user + " with `users list`"));
  if (is_anonymous)
    response.headers =
        login_challenge(port_ == http_port::application && node_->access.authenticate);
  return response;
}

std::optional<http_response> http_access::check(user_role needed, const key_set& keys) const {
  if (rights()->allows(needed, keys)) return std::nullopt;
  return refuse(std::string{"the role "} + name_of(needed) +
                (needed == user_role::operate ? "" : " for all keys that it may access"));
}

std::optional<http_response> http_access::authorize(user_role needed, key_set keys,
                                                    const http_reply& reply) const {
  if (auto refusal = check(needed, keys)) return refusal;

  // The user may lose the right while the request runs, so check again before the response leaves.
  reply.set_filter([access = *this, needed, keys = std::move(keys)](http_response& response) {
    // These responses reveal no data, and their outcome is more precise than `unknown`.
    if (response.status == 202 || response.status == 503 || response.status == 504) return;
    auto refusal = access.check(needed, keys);
    if (!refusal) return;

    // A write may have taken effect, so its client must not be told that it was rejected.
    if (needed == user_role::read)
      response = std::move(*refusal);
    else
      response = http_failure(403, "unknown", "notPermitted",
                              "the client has lost its rights while the request was "
                              "running; the request may or may not have been executed");
  });
  return std::nullopt;
}

void http_access::audit(std::string action, const http_reply& reply) const {
  reply.on_send(
      [record = std::make_shared<audit_record>(*node_, client_.user, peer_, std::move(action))](
          int status) { record->finish(audit_outcome_of_status(status)); });
}

}  // namespace understudy
