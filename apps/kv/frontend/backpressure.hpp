#pragma once
/// Backpressure for Redis clients: decides when the frontend stops reading from a client.
///
/// A client is throttled while the node loads its data, while too many requests or bytes are in
/// flight, or while too much of the client's input is waiting. Every 2 ms, the class checks whether
/// the throttled clients may continue.

#include "apps/kv/frontend/client_table.hpp"
#include "apps/kv/frontend/redis_options.hpp"
#include "apps/kv/frontend/request_batcher.hpp"
#include "runtime/core/timer.hpp"

#include <vector>

namespace kv {

class backpressure {
 public:
  /// Creates the flow control for `clients`. The object sets the flag `server.loading` while the
  /// node is still loading its data more than one second after the frontend's start. During that
  /// first second, commands wait instead.
  backpressure(understudy::node_actor& context, client_table& clients,
               const request_batcher& batcher, const understudy::socket_server& sockets,
               server_info& server, const redis_options& options, std::uint32_t partitions);

  /// Returns true if the client's commands may be executed now. Otherwise the client's input stays
  /// unparsed and is scheduled again later. If `draining` is true (the frontend is shutting down),
  /// commands do not wait for the node to load its data.
  bool admit(redis_client& client, bool draining);

  /// Returns true if the frontend may read from the client now. Otherwise the socket reports its
  /// input again later.
  bool admit_input(redis_client& client);

  /// Updates `server.buffer_bytes` and the node's memory account with the memory that
  /// `client` holds now.
  void account(redis_client& client);
  /// Returns true if the client has no share of the connections yet, and must log in to get one.
  bool awaits_login(redis_client& client) const;

  /// Returns true if memory is too scarce to read from clients that do not read their replies, and
  /// `client` holds a significant amount of input.
  bool exceeds_input_budget(const redis_client& client) const;

 private:
  bool poll_loading();
  bool waits_for_window(const redis_client& client) const;
  bool may_read(const redis_client& client) const;
  bool is_memory_scarce() const {
    return sockets_.buffer_bytes() > sockets_.buffer_bytes_max() / 2;
  }
  void throttle(redis_client& client);
  void schedule_poll();

  understudy::node_actor& context_;
  client_table& clients_;
  const request_batcher& batcher_;
  const understudy::socket_server& sockets_;
  server_info& server_;
  const redis_options& options_;
  std::uint32_t partitions_;
  std::uint32_t loaded_partitions_ = 0;
  bool waiting_for_load_ = false;
  std::vector<client_id> throttled_;
  understudy::timer poll_timer_;
};

}  // namespace kv
