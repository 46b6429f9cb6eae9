#pragma once
/// Local commands: the commands that the frontend executes without the service, such as PING,
/// HELLO, CLIENT and INFO. The functions do no I/O and read the server's state from `server_info`.

#include "apps/kv/commands/commands.hpp"
#include "apps/kv/frontend/protocol/session.hpp"
#include "apps/kv/resp/resp_writer.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "runtime/node/telemetry/audit.hpp"
#include "runtime/ports/memory_probe.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>

namespace kv {

/// The state of one Redis frontend, as commands such as INFO and CLIENT report it.
struct server_info {
  std::string node;
  std::string cluster;
  std::string listen_address;
  std::uint16_t port = 0;
  std::size_t clients_max = 10'000;
  std::size_t clients = 0;
  std::uint64_t connections_total = 0;
  std::uint64_t commands_total = 0;
  std::uint64_t commands_per_second = 0;
  std::uint64_t rejected_connections = 0;  ///< At the limit on clients, or beyond a user's share.
  std::uint64_t evicted_clients = 0;       ///< The clients that were closed to free memory.
  std::size_t buffer_bytes = 0;            ///< See redis_options::buffer_bytes_max.
  /// The highest memory use so far, which is sampled every second and by INFO.
  mutable std::uint64_t memory_peak = 0;
  /// The expected size of the replies at which a batch of one client's commands ends.
  std::size_t batch_reply_bytes_max = 8u << 20;
  understudy::time_point started_at{};
  /// The read policy of new connections and of connections after RESET or CLIENT READS DEFAULT.
  understudy::read_policy default_reads;
  understudy::replication_pattern replication = understudy::replication_pattern::leader_follower;
  bool loading = false;  ///< The node is still loading its data and rejects commands on keys.
  /// The node has no cluster view yet, so `users` may come from an outdated file.
  bool awaits_cluster = false;
  std::function<understudy::time_point()> now = [] { return understudy::time_point{}; };
  /// The time for the local commands of one client, after which the other clients have their turn.
  understudy::duration local_turn = std::chrono::milliseconds{5};
  /// Returns the node's memory use and limit. All fields are 0 if the node has no limit.
  std::function<understudy::memory_sample()> memory = [] { return understudy::memory_sample{}; };
  /// Calls its argument with the session of every connection.
  std::function<void(const std::function<void(const session&)>&)> for_each_session;
  /// The current users, or null if every client has all rights.
  std::shared_ptr<const understudy::user_table> users;
  /// Counts the connection against the share of the user of `login`, and sets session::share.
  /// Fails with the text of the error reply if the share is used up.
  std::function<understudy::status(session&, const understudy::login&)> claim_share =
      [](session&, const understudy::login&) { return understudy::status{understudy::done{}}; };
  /// Counts and logs a refused command.
  std::function<void(understudy::denial, const session&)> report_denial = [](understudy::denial,
                                                                             const session&) {};
  /// Counts a command that fails without reaching the service. `spec` is null for an unknown
  /// command.
  std::function<void(const command* spec, understudy::request_result)> report_refusal =
      [](const command*, understudy::request_result) {};
  /// Starts the audit line of an operator's or a destructive command. May return null.
  std::function<std::unique_ptr<understudy::audit_record>(const session&, std::string action)>
      audit = [](const session&, const std::string&) {
        return std::unique_ptr<understudy::audit_record>{};
      };

  /// Returns true if `client` has no rights until the client logs in.
  bool requires_login(const session& client) const {
    return users && client.login.user.empty() &&
           users->find(client.login)->role == understudy::user_role::none;
  }
  /// Returns true if the user or the secret with which `client` has logged in has been removed.
  bool is_revoked(const session& client) const {
    return users && users->find(client.login) == nullptr;
  }
};

enum class after_reply { keep_open, close };

/// Executes a Redis command that needs no access to the kv service, such as PING, and writes the
/// reply. `spec.run` must be null, and the caller must have checked the argument count.
after_reply execute_local_command(const command& spec, std::span<const std::string_view> arguments,
                                  session& client, const server_info& server, resp_writer& writer);

/// Returns the reply to the INFO command `arguments`, without the section Keyspace.
std::string local_info_text(std::span<const std::string_view> arguments, const session& client,
                            const server_info& server);
/// Returns true if the reply to the INFO command `arguments` has the section Keyspace, for which
/// the caller must send the request Keyspace to the service.
bool info_needs_keyspace(std::span<const std::string_view> arguments, const session& client,
                         const server_info& server);
/// Returns `text` with the section Keyspace, or unchanged unless `reply` holds the counts.
std::string with_keyspace(std::string text, Reply::Reader reply);

}  // namespace kv
