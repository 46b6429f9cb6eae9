#pragma once
/// The life cycle of Redis clients on top of a socket_server: admits clients, moves bytes between
/// socket and protocol, and closes connections.
///
/// The frontend's actor writes to each client at most once for each actor message that it handles.
/// A client that shuts down its side of the connection still gets the replies to all its commands.
/// When the frontend closes a connection after an error, the client can still read the error reply,
/// even if the client is still sending. A client that does not read its replies is disconnected
/// (see redis_options).
///
/// A client that must log in has 10 s to do so, and gives way to a new client while the node has
/// `clients_max` clients. Each user has a share of the connections. If the clients exceed a memory
/// budget of redis_options, some clients are disconnected. A client whose user or secret has been
/// removed is disconnected.

#include "apps/kv/frontend/backpressure.hpp"
#include "apps/kv/frontend/client_table.hpp"
#include "apps/kv/frontend/scan_scheduler.hpp"

#include <deque>

namespace kv {

class client_io {
 public:
  /// Creates the component that does the socket I/O of `clients`. The component keeps the client
  /// counts in `server` up to date.
  client_io(understudy::node_actor& context, client_table& clients, backpressure& flow_control,
            scan_scheduler& scans, understudy::socket_server& sockets, server_info& server,
            const redis_options& options);
  ~client_io();

  /// Starts accepting clients and checking their timeouts. Calls `on_input_ended` for a client that
  /// has shut down its side of the connection, or has vanished, before its last reply.
  void start(std::function<void(client_id)> on_input_ended);

  /// Makes the node's current users the users of `server`.
  void refresh_users();

  /// Writes the pending replies of all clients that have new output, and closes the clients that
  /// are finished or hold too much memory. The batcher must not hold commands of any client.
  void flush();

  /// Starts a graceful shutdown: stops listening, and closes each client after its last reply. The
  /// broker quits when no client is left, or at the latest after the request timeout.
  void drain();
  bool draining() const { return draining_; }

 private:
  bool make_room();
  void add(std::shared_ptr<understudy::accepted_socket> socket);
  understudy::status claim_share(session& client, const understudy::login& login);
  redis_client* take_oldest_without_login();
  void on_socket_change(redis_client& client);
  void read(redis_client& client);
  void enforce_memory_budgets();
  void shrink(redis_client& client);
  void evict_for_memory(redis_client& client, const std::string& reason);
  bool enforce_login(redis_client& client);
  void write(redis_client& client);
  void close_gracefully(redis_client& client);
  void evict(redis_client& client, const std::string& reason);
  void remove(redis_client& client);
  void quit_if_drained();
  void schedule_tick();
  void update_statistics();
  void tick(redis_client& client);

  understudy::node_actor& context_;
  client_table& clients_;
  backpressure& backpressure_;
  scan_scheduler& scans_;
  understudy::socket_server& sockets_;
  server_info& server_;
  const redis_options& options_;
  std::function<void(client_id)> on_input_ended_;
  /// The clients that had no share when they connected, the oldest first. Empty without users.
  std::deque<client_id> awaiting_login_;
  understudy::user_shares shares_;
  std::uint64_t commands_at_last_tick_ = 0;
  bool draining_ = false;
  understudy::metrics::gauge clients_gauge_;
  understudy::metrics::counter evictions_;
};

}  // namespace kv
