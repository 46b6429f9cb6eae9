#pragma once
/// The state that a Redis client has built up on one connection: settings, names, the transaction
/// since MULTI, and the newest data version that the client has seen (for session consistency).

#include <understudy/options.hpp>

#include "actors/client/partitioned_client.hpp"
#include "apps/kv/commands/transaction.hpp"
#include "runtime/core/calls/running_work.hpp"
#include "runtime/node/limits/connection_limits.hpp"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

namespace kv {

/// The settings that determine how the commands of a connection are executed and replied to.
struct session_settings {
  /// The mode that CLIENT REPLY sets, which selects the commands that get a reply. `skip_next`
  /// becomes `skip` for the duration of the next command.
  enum class reply_mode : std::uint8_t { all, none, skip_next, skip };
  /// The connection settings whose change can be rejected, as bits of `rejected_settings`.
  enum setting : std::uint8_t { database = 1, acknowledge_mode = 2, read_mode = 4 };

  understudy::login login;
  bool resp3 = false;
  reply_mode replies = reply_mode::all;
  /// The acknowledgement policy for writes, as set by CLIENT ACKNOWLEDGE. With nullopt, the
  /// service's configuration applies.
  std::optional<understudy::acknowledgement> acknowledge;
  /// CLIENT READS: the consistency of read-only commands.
  understudy::read_policy reads;
  /// A bit mask of the connection settings whose last change was rejected. No command is executed
  /// while a bit is set, because commands that the client has pipelined behind the change expect
  /// another database or durability.
  unsigned rejected_settings = 0;

  /// Records whether the last change of a setting was accepted.
  void record_change(setting changed, bool accepted) {
    rejected_settings =
        accepted ? rejected_settings & ~unsigned{changed} : rejected_settings | changed;
  }

  friend bool operator==(const session_settings&, const session_settings&) = default;
};

struct session : session_settings {
  std::uint64_t id = 0;
  std::string peer;                    ///< The client's address, for example "127.0.0.1:50568".
  understudy::sender_id address_id{};  ///< The result of sender() without a login.
  understudy::time_point connected_at{};
  /// The login that the client's certificate proves, if any. RESET returns to this login.
  understudy::login certificate_login;
  /// The connection's slot in the share of a user. Null if the node has no users, and until the
  /// client has logged in or has sent a command as the anonymous user.
  understudy::user_shares::ticket share;
  std::string name;     ///< The connection name, as set by CLIENT SETNAME.
  std::string library;  ///< The name of the client library, as set by CLIENT SETINFO.
  std::string library_version;
  std::unique_ptr<transaction> open_transaction;  ///< Set between MULTI and EXEC.
  watched_keys watched;
  understudy::log_index seen_index;  ///< The highest log index that a reply has reflected.
  /// The versions that the replies to this client have reflected, if several nodes accept writes
  /// and there is no single log. See outcome::session_token.
  std::string seen_versions;

  /// Returns the user's name. Redis calls the anonymous user "default".
  std::string user_name() const { return login.user.empty() ? "default" : login.user; }

  /// Returns the id of the user, or else of the client's address.
  understudy::sender_id sender() const {
    return login.user.empty() ? address_id : understudy::sender_id_of(login.user, peer);
  }

  /// Returns true if the connection counts against the share of `user`.
  bool has_share_of(const std::string& user) const { return share && *share == user; }

  /// Records that the client has seen the data version of `reply`, so that later reads return no
  /// older data (read-your-writes and monotonic reads).
  void observe(const understudy::outcome& reply) {
    seen_index = std::max(seen_index, reply.index);
    if (seen_versions == reply.session_token)
      return;  // True for all but the first reply of a batch.
    // A bounded-staleness read carries the session's versions, so its reply already covers them.
    const bool covers_session = reply.age && reads.mode == understudy::read_policy::kind::bounded;
    seen_versions = covers_session
                        ? std::string{reply.session_token}
                        : understudy::merge_session_tokens(seen_versions, reply.session_token);
  }
};

}  // namespace kv
