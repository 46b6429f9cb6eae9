#include "actors/http/http_access.hpp"

#include "actors/http/admin_responses.hpp"
#include "runtime/cluster/user_directory.hpp"
#include "runtime/node/audit.hpp"
#include "runtime/service/key_set.hpp"

namespace understudy {

std::shared_ptr<const user> http_access::rights() const {
  static const auto unrestricted = std::make_shared<const user>(user{.role = user_role::operate});
  const auto table = node_->current_users();
  if (!table) return unrestricted;
  const auto* found = table->find(client_);
  return found != nullptr ? std::shared_ptr<const user>{table, found} : std::make_shared<user>();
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
  // Dead letters contain private messages.
  if (request.method == "GET" && !request.path.starts_with("/api/v1/dead-letters/")) {
    if (is_open_to_all(request) || allows(user_role::read)) return std::nullopt;
    return refuse("the role read for all keys");
  }
  if (!allows(user_role::operate)) return refuse("the role operate");
  auto action = request.method + " " + encode_target(request);
  auto body = request.body;
  std::erase_if(body, [](char c) { return c == ' ' || (c >= '\t' && c <= '\r'); });
  // The event shows the whole request, because padding could hide the action in an omitted part.
  constexpr std::size_t audited_bytes_max = 1024;
  if (action.size() + body.size() > audited_bytes_max)
    return http_error(413, "an operator's request exceeds 1 KiB; shorten the URL or the body");
  if (!body.empty()) action += " " + escape_key(body);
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

std::uint64_t idempotency_key_of(const login& client, std::string_view key) {
  const auto hash = hash_secret(client.user + ":" + std::string{key});
  return std::max<std::uint64_t>(std::stoull(hash.substr(hash.size() - 16), nullptr, 16), 1);
}

}  // namespace understudy
