#pragma once
/// Owns the clients of the Redis frontend, and two lists of clients that need work: the ready
/// clients and the dirty clients.
///
/// A *ready* client has input, which the frontend's actor processes in its next pass over the
/// clients. A *dirty* client has output to write or must be closed. The actor serves the dirty
/// clients when it finishes handling its current message. Timers and requests refer to a client by
/// `client_id`, because the client may disconnect at any time.

#include "apps/kv/frontend/client_socket.hpp"
#include "apps/kv/frontend/protocol/connection.hpp"
#include "apps/kv/scans/key_scan.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <unordered_map>
#include <vector>

namespace kv {

struct client_id {
  int descriptor;
  std::uint64_t serial;  ///< Distinguishes clients that use the same descriptor in succession.
};

/// Returns the memory of a client that has neither input nor output.
constexpr std::size_t idle_client_bytes(bool uses_tls) {
  return (3u << 10) + (uses_tls ? understudy::tls_channel::open_memory_bytes : 0);
}

/// The state of one Redis client. Each group of fields after `socket` is maintained by the class
/// named above the group.
struct redis_client {
  client_id id;
  connection protocol;
  client_socket socket;

  // client_table
  bool ready = false;
  bool dirty = false;
  // client_io
  bool write_retry_scheduled = false;
  bool is_evicted = false;  ///< True while the socket of an evicted client cannot be closed yet.
  std::uint32_t seconds_without_login = 0;
  /// The received TLS bytes minus the decrypted bytes, while the client has no login.
  std::int64_t tls_overhead_bytes = 0;
  // backpressure
  bool throttled = false;
  /// The client's part of each memory claim. Before a login, only the last number is not 0.
  std::size_t idle_bytes = 0;
  std::size_t buffer_bytes = 0;
  std::size_t bytes_before_login = 0;
  // redis_broker
  /// The position of the reply to an INFO that waits for the key counts.
  std::optional<std::uint32_t> info_slot = {};
  std::uint32_t info_serial = 0;  ///< Distinguishes that INFO from earlier ones that timed out.
  // scan_scheduler
  std::unique_ptr<key_scan> scan = {};  ///< Set if the client's last command scans all keys.
  /// The position of the scanning command's reply in the client's reply queue.
  std::uint32_t scan_slot = 0;
  const command* scan_command = nullptr;
  understudy::time_point scan_started_at = {};
  understudy::request_result scan_result = {};  ///< `done` unless a SCAN request has failed.

  bool detached() const { return socket.current_state() == client_socket::state::detached; }
  /// Returns true if the unsent replies exceed the limit at which the client's commands must wait.
  bool output_congested() const { return socket.buffered_bytes() > connection::output_pause_bytes; }
};

class client_table {
 public:
  /// Creates an empty client table. After request_iteration(), the table calls `run_iteration` in
  /// the broker's context to process the clients' input.
  client_table(broker_context& context, std::function<void()> run_iteration)
      : context_(context), run_iteration_(std::move(run_iteration)) {}

  /// Adds a client for an accepted connection. `initial.id` must be unique. `tls` is null for
  /// cleartext.
  redis_client& add(caf::io::connection_handle handle, session initial,
                    std::unique_ptr<understudy::tls_channel> tls);
  /// Frees the descriptor number of a client that has shut down its side of the connection and
  /// still awaits replies. The client's id stays valid.
  void move_to_detached(redis_client& client);
  /// Destroys `client`.
  void remove(redis_client& client);
  void clear();

  /// Returns the client with the given id, or null if the client has been removed.
  redis_client* find(client_id id);
  /// Returns the client of a connection, or null if the client has been removed or has shut down
  /// its side of the connection.
  redis_client* find(caf::io::connection_handle handle);

  /// Calls `f` for each client whose socket CAF still manages (not in the state `detached`). `f`
  /// may remove that client.
  template <class F>
  void for_each_attached(F f) {
    for (const auto& client : by_descriptor_)
      if (client) f(*client);
  }
  std::vector<client_id> detached_ids() const;

  /// Schedules one pass over the clients that have input, unless a pass is scheduled already. The
  /// pass runs after the broker has read all sockets that are readable now, so that the commands of
  /// these clients share a batch.
  void request_iteration();

  /// Queues `client` for the broker's next pass over the input, if the client has input and no
  /// batch of commands in flight.
  void mark_ready(redis_client& client);
  /// Delays the next iteration by a timer. An actor handles up to 1,000 messages in a row, so
  /// iterations that follow each other directly keep the node from polling its sockets.
  void pause_once() { pauses_ = true; }
  void mark_dirty(redis_client& client);

  /// Calls `f` with the list of clients that have input to process, and starts a new list. `f` must
  /// call clear_ready() for each client that `f` serves.
  template <class F>
  void consume_ready(F f) {
    consume(ready_, f);
  }
  static void clear_ready(redis_client& client) { client.ready = false; }

  /// Calls `f` for each client that has output to write or must be closed, and clears the client's
  /// `dirty` flag. `f` may remove that client.
  template <class F>
  void consume_dirty(F f) {
    consume(dirty_, [&](std::span<const client_id> ids) {
      for (const auto id : ids)
        if (auto* client = find(id)) {
          client->dirty = false;
          f(*client);
        }
    });
  }

 private:
  /// Empties `list` and then calls `f` with the removed client ids, so that `f` may append new ids
  /// to `list`. Reuses the memory of `list` if `f` appends nothing.
  template <class F>
  static void consume(std::vector<client_id>& list, F f) {
    auto ids = std::exchange(list, {});
    f(std::span<const client_id>{ids});
    if (!list.empty()) return;
    ids.clear();
    list = std::move(ids);
  }

  broker_context& context_;
  std::function<void()> run_iteration_;
  std::vector<std::unique_ptr<redis_client>> by_descriptor_;
  /// The clients that have shut down their side of the connection, keyed by client_id::serial.
  std::unordered_map<std::uint64_t, std::unique_ptr<redis_client>> detached_;
  std::vector<client_id> ready_;
  std::vector<client_id> dirty_;
  bool iteration_scheduled_ = false;
  bool pauses_ = false;
};

}  // namespace kv
