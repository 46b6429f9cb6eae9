#pragma once
/// Authorizes the requests of the HTTP API. The HTTP server has already authenticated the client.
///
/// Impersonation changes only the caller that a handler sees. The role and the prefixes
/// are always those of the authenticated user.

#include <understudy/options.hpp>

#include "runtime/core/records/key_set.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "runtime/node/context.hpp"

#include <memory>
#include <optional>
#include <string>

namespace understudy {

/// The rights of the client that has sent one request. Each call consults the node's current users,
/// so a copy that accompanies a streamed response notices when the user loses a right. Thread-safe.
class http_access {
 public:
  /// `node` must outlive this object.
  http_access(const node_context& node, const http_request& request);

  /// Determines caller() from the user and the headers of `request`.
  /// @returns the refusal if the headers are invalid, if the user may not impersonate, or if the
  ///   end user has the name of a user.
  [[nodiscard]] std::optional<http_response> identify_caller(const http_request& request);
  /// Returns the end user that the request names, or else the user with the user's groups.
  const principal& caller() const { return caller_; }
  /// Returns true if the request names an end user.
  bool is_impersonating() const { return is_impersonating_; }
  /// Returns true if an operator repeats a lost write for caller(), who may also be a user.
  bool is_replay() const { return is_replay_; }

  /// Returns true if the program is responsible for the client's login: the client is an end user
  /// or a visitor of app::authenticate or of serve().
  bool is_end_user() const { return kind_ != client_kind::user; }
  /// Returns against whose shares the request counts.
  share_id holder() const { return holder_; }
  /// See is_from_public().
  bool is_public() const { return is_public_; }
  /// Returns true once the login of the end user has ended.
  bool has_expired() const;

  /// Returns true if the client has the role `needed` for all keys.
  bool allows(user_role needed) const { return rights()->allows(needed); }
  /// Returns true if the client has the role `needed` for `key`.
  bool allows(user_role needed, std::string_view key) const {
    return rights()->allows(needed, key);
  }
  /// Returns the name of the user, or an empty string for an anonymous client.
  const std::string& user_name() const { return client_.user; }
  /// Returns the id of the end user, or else of the user, or else of the client's address.
  sender_id sender() const {
    if (is_impersonating_) return sender_id_of(caller_.name, peer_);
    return kind_ == client_kind::vouched ? sender_id::program : sender_id_of(client_.user, peer_);
  }
  /// Returns the client's role and prefixes. Never returns null. A removed user has no role, and
  /// neither has a user who can no longer vouch for caller(), for example after leaving a group.
  /// At the port `http`, an operator has the role `write`.
  std::shared_ptr<const user> rights() const;

  /// Makes `options` read-only if the client may not write, so that the replica rejects a request
  /// that may change records. Returns false if the request must be refused now, because only a
  /// replicated service enforces that option.
  [[nodiscard]] bool restrict_to_role(submit_options& options, bool is_replicated) const;

  /// Counts a refusal and returns the response: 401 if the client has not logged in, otherwise 403.
  /// `needed` completes the sentence "the request needs ...", for example "the role write".
  http_response refuse(std::string_view needed) const;

  /// Returns the refusal unless the client has the role `needed` for `keys`. An empty set stands
  /// for all keys.
  [[nodiscard]] std::optional<http_response> check(user_role needed, const key_set& keys) const;
  /// Like check(), and repeats the check when `reply` is sent, which may be minutes later.
  [[nodiscard]] std::optional<http_response> authorize(user_role needed, key_set keys,
                                                       const http_reply& reply) const;
  /// Writes an audit line for `action` when `reply` is sent. `action` must be one line.
  void audit(std::string action, const http_reply& reply) const;

 private:
  enum class client_kind {
    user,     ///< One of the users, or the anonymous user.
    visitor,  ///< A client whom app::authenticate does not know. Has the role in `anonymous`.
    vouched   ///< Has the role `write`, because app::authenticate or serve() has admitted it.
  };
  static client_kind kind_of(const node_context& node, const http_request& request);

  std::shared_ptr<const user> rights_of_user() const;
  /// Returns true if `client` may name an end user. `table` may be null.
  bool may_impersonate(const user_table* table, const user& client) const;
  /// Returns true if a user has the name of `end_user`, and so forbids it. `table` may be null.
  bool is_reserved(const user_table* table, const principal& end_user) const;
  /// Makes `end_user` the caller. Returns the refusal if a user has that name.
  std::optional<http_response> act_for(principal end_user);

  const node_context* node_;
  login client_;
  std::string peer_;
  http_port port_;
  client_kind kind_;
  share_id holder_;
  bool may_be_anonymous_;
  bool is_public_;
  principal caller_;
  bool is_impersonating_ = false;
  bool is_replay_ = false;
};

}  // namespace understudy
