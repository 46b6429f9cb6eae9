#pragma once
/// The life cycle of Redis clients: accepts connections, moves bytes between socket and protocol,
/// and closes connections.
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
  client_io(broker_context& context, client_table& clients, backpressure& flow_control,
            scan_scheduler& scans, server_info& server, const redis_options& options);
  ~client_io();

  /// Starts accepting clients and checking their timeouts.
  void start(std::vector<understudy::owned_socket> listeners);

  /// Stops accepting TLS clients, which ends the thread that refers to the actor.
  void stop_tls() { tls_acceptor_.reset(); }
  /// Makes the node's current users the users of `server`.
  void refresh_users();

  void on_accepted(caf::io::connection_handle handle);
  void on_data(const caf::io::new_data_msg& message);
  void on_transferred(const caf::io::data_transferred_msg& message);
  void on_closed(caf::io::connection_handle handle);

  /// Writes the pending replies of all clients that have new output, and closes the clients that
  /// are finished or hold too much memory. The batcher must not hold commands of any client.
  void flush();

  /// Starts a graceful shutdown: stops listening, and closes each client after its last reply. The
  /// broker quits when no client is left, or at the latest after the request timeout.
  void drain();
  bool draining() const { return draining_; }

 private:
  void on_established(understudy::tls_connection& accepted);
  bool make_room();
  redis_client& add(caf::io::connection_handle handle, std::unique_ptr<understudy::tls_channel> tls,
                    const understudy::login& certificate_login);
  std::string claim_share(session& client, const understudy::login& login);
  redis_client* take_oldest_without_login();
  void enforce_memory_budgets(const redis_client* reading = nullptr);
  void evict_largest_holders(const redis_client* reading);
  void evict_for_memory(redis_client& client, const std::string& reason);
  bool enforce_login(redis_client& client);
  void write(redis_client& client);
  void write_detached(redis_client& client);
  void close_gracefully(redis_client& client);
  void evict(redis_client& client, const char* reason);
  void log_disconnect(const session& client, const char* name, const char* reason);
  void close(redis_client& client);
  void remove(redis_client& client);
  void quit_if_drained();
  void schedule_tick();
  void update_statistics();
  void tick_attached(redis_client& client);
  void tick_detached(redis_client& client);

  /// Calls `f` with the client after `delay`, unless the client is gone by then.
  template <class F>
  void after(understudy::duration delay, const redis_client& client, F f) {
    context_.after(delay, [this, id = client.id, f] {
      if (auto* found = clients_.find(id)) f(*found);
    });
  }

  broker_context& context_;
  const understudy::node_context& node_;
  client_table& clients_;
  backpressure& backpressure_;
  scan_scheduler& scans_;
  server_info& server_;
  const redis_options& options_;
  std::vector<caf::io::accept_handle> acceptors_;
  std::optional<understudy::tls_acceptor> tls_acceptor_;  ///< Replaces `acceptors_` with TLS.
  std::string decrypted_;                                 ///< A buffer that all TLS clients share.
  /// The clients that had no share when they connected, the oldest first. Empty without users.
  std::deque<client_id> awaiting_login_;
  understudy::user_shares shares_;
  std::uint64_t last_serial_ = 0;
  std::uint64_t commands_at_last_tick_ = 0;
  bool draining_ = false;
  /// True once the node has logged that the number of clients has reached `clients_max`.
  bool limit_logged_ = false;
  understudy::log_limiter logged_;
  understudy::metrics::gauge clients_gauge_;
  understudy::metrics::counter evictions_;
};

}  // namespace kv
