#include "apps/kv/frontend/backpressure.hpp"

#include "actors/replication/replica/replica_loading.hpp"

namespace kv {

namespace {

/// The input that may wait behind a client's own commands before reading stops.
constexpr std::size_t input_pause_bytes = 256u << 10;
/// The bytes in flight for each partition at which large input waits. This is less than a leader
/// accepts of large writes, so the clients of one node wait instead of being rejected.
constexpr std::size_t large_input_window_bytes = 2u << 20;
constexpr std::chrono::milliseconds throttle_poll_interval{2};
/// Counts from the start of the frontend.
constexpr std::chrono::milliseconds loading_grace_period{1000};

bool has_large_input(const redis_client& client) {
  return client.protocol.input_bytes() > request_batcher::batch_bytes_target &&
         !client.protocol.closing();
}

}  // namespace

backpressure::backpressure(understudy::node_actor& context, client_table& clients,
                           const request_batcher& batcher, const understudy::socket_server& sockets,
                           server_info& server, const redis_options& options,
                           std::uint32_t partitions)
    : context_(context),
      clients_(clients),
      batcher_(batcher),
      sockets_(sockets),
      server_(server),
      options_(options),
      partitions_(partitions) {}

bool backpressure::admit(redis_client& client, bool draining) {
  if ((!draining && poll_loading()) || waits_for_window(client) ||
      batcher_.in_flight() + batcher_.unsubmitted() > options_.in_flight_max) {
    throttle(client);
    return false;
  }
  return !client.output_congested();
}

bool backpressure::admit_input(redis_client& client) {
  if (!may_read(client)) throttle(client);
  return !client.throttled;
}

bool backpressure::exceeds_input_budget(const redis_client& client) const {
  return client.protocol.input_bytes() > input_pause_bytes && is_memory_scarce();
}

/// Returns true if commands should wait for the local replicas to load their data. Loading is
/// usually brief. After the grace period, clients get the LOADING error as from Redis, and retry.
bool backpressure::poll_loading() {
  const auto is_loading = [this](std::uint32_t partition) {
    return understudy::is_loading(context_.node(),
                                  understudy::replica_key("kv", {partition, partitions_}));
  };
  while (loaded_partitions_ < partitions_ && !is_loading(loaded_partitions_)) ++loaded_partitions_;
  const bool loading = loaded_partitions_ < partitions_ || server_.awaits_cluster;
  waiting_for_load_ = loading && server_.now() - server_.started_at < loading_grace_period;
  server_.loading = loading && !waiting_for_load_;
  return waiting_for_load_;
}

/// Returns true if the client has large input, and enough bytes are in flight already. More would
/// only lengthen the queues in the links and in the log, where small commands must wait as well.
/// All partitions share the links and the memory, so the window grows with the partitions only
/// while the account has room for a command's copies in the frontend, the link and the leader.
bool backpressure::waits_for_window(const redis_client& client) const {
  constexpr std::size_t copies = 4;
  return has_large_input(client) &&
         batcher_.bytes_in_flight() >= std::clamp(sockets_.buffer_bytes_max() / copies,
                                                  large_input_window_bytes,
                                                  large_input_window_bytes * partitions_);
}

bool backpressure::may_read(const redis_client& client) const {
  if (client.protocol.closing()) return true;  // The input is discarded.
  if ((waiting_for_load_ && client.protocol.has_input()) || waits_for_window(client)) return false;
  const auto in_flight_max = client.throttled ? options_.in_flight_max / 2 : options_.in_flight_max;
  if (batcher_.in_flight() > in_flight_max) return false;
  // Many clients write a whole pipeline before they read a reply. To stop reading from such a
  // client would cause a deadlock, so reading continues while there is memory.
  if (client.output_congested()) return !is_memory_scarce();
  return !(client.protocol.busy() && client.protocol.input_bytes() > input_pause_bytes);
}

void backpressure::account(redis_client& client) {
  client.socket->hold(client.protocol.allocated_bytes() + (client.scan ? client.scan->bytes() : 0),
                      awaits_login(client));
  server_.buffer_bytes = sockets_.buffer_bytes();
}

bool backpressure::awaits_login(redis_client& client) const {
  const auto& state = client.protocol.client_session();
  return !state.share && server_.requires_login(state);
}

void backpressure::throttle(redis_client& client) {
  if (client.throttled || client.protocol.closing()) return;
  client.throttled = true;
  throttled_.push_back(client.id);
  schedule_poll();
}

void backpressure::schedule_poll() {
  poll_timer_.start_unless_running(context_, throttle_poll_interval, [this] {
    // Large input resumes one client at a time. If all clients completed their commands together,
    // these would wait in the node's buffers instead of the sockets, and get clients evicted.
    bool has_resumed_large = false;
    std::erase_if(throttled_, [&](client_id id) {
      auto* client = clients_.find(id);
      if (client == nullptr) return true;
      const bool is_large =
          has_large_input(*client) && !client->protocol.busy() && !client->output_congested();
      if (is_large && has_resumed_large) return false;
      clients_.mark_ready(*client);
      if (!may_read(*client)) return false;
      client->throttled = false;
      client->socket->check_again();
      has_resumed_large = has_resumed_large || is_large;
      return true;
    });
    if (!throttled_.empty()) schedule_poll();
  });
}

}  // namespace kv
