#pragma once
/// The actor of the Redis frontend, which stands between the clients' sockets and the kv service.
///
/// The broker owns the components below and routes commands and outcomes between them:
///
///   socket -> client_io -> connection -> request_batcher -> service
///   socket <- client_io <- connection <- outcome
///
/// `client_table` holds the clients, `backpressure` decides which clients may proceed, and
/// `scan_scheduler` executes the commands that scan all keys. In each pass, the broker submits the
/// commands of all clients that have input as one batch, or as a few batches if the commands are
/// large.
///
/// The broker receives network messages for its client of the kv service, and tasks to run. On
/// user_shutdown, the broker completes the commands in flight, rejects new commands, and then
/// quits.

#include "apps/kv/frontend/backpressure.hpp"
#include "apps/kv/frontend/client_io.hpp"
#include "apps/kv/frontend/client_table.hpp"
#include "apps/kv/frontend/command_meter.hpp"
#include "apps/kv/frontend/redis_options.hpp"
#include "apps/kv/frontend/request_batcher.hpp"
#include "apps/kv/frontend/scan_scheduler.hpp"

#include <cstdint>
#include <memory>

namespace kv {

class redis_broker final : public understudy::node_actor {
 public:
  redis_broker(caf::actor_config& config, understudy::node_ptr node, redis_options options,
               understudy::endpoint address, std::uint32_t partitions,
               std::unique_ptr<understudy::socket_server> sockets);

  const char* name() const override { return "redis"; }
  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

 private:
  void intercept(kj::FunctionParam<void()> handle_message) override;
  void run_iteration();
  void process_clients(std::span<const client_id> ready);
  void process_client(redis_client& client);
  const char* submit_command(redis_client& client, std::uint32_t slot,
                             std::span<const std::string_view> arguments,
                             const transaction* executed);
  void request_keyspace(redis_client& client, std::uint32_t slot);
  void complete_info(request_origin origin, const understudy::outcome* outcome);
  void schedule_cancel(client_id id);
  void on_outcome(understudy::request_sequence sequence, const understudy::outcome& outcome);

  redis_options options_;
  std::uint32_t partitions_;
  std::unique_ptr<understudy::socket_server> sockets_;
  server_info server_;
  command_meter meter_;
  client_table clients_;
  request_batcher batcher_;
  scan_scheduler scans_;
  backpressure backpressure_;
  client_io io_;
  understudy::metrics::counter commands_counter_;
};

}  // namespace kv
