#include "apps/kv/frontend/redis_broker.hpp"

#include "apps/kv/commands/command_context.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/node/node_actor.hpp"

namespace kv {

namespace {

constexpr char cross_partition_error[] =
    "CROSSSLOT Keys in request don't hash to the same slot: the keys are in different partitions; "
    "use a common {hash tag}";
/// INFO must answer during an outage, so the reply lacks the section Keyspace after this time.
constexpr std::chrono::seconds keyspace_timeout{1};
constexpr char draining_error[] = "TRYAGAIN this node is stopping; the command was not executed";

/// Writes the reply for `outcome` into a slot of `protocol`.
void complete_slot(connection& protocol, std::uint32_t slot, const understudy::outcome& outcome) {
  auto& replies = protocol.replies();
  if (outcome.kind != understudy::outcome_kind::done)
    return replies.fail(slot, error_reply_for(outcome, replies.context(slot).read_only));
  protocol.client_session().observe(outcome);
  try {
    const auto words = understudy::as_words(outcome.reply);
    const auto tail = understudy::as_words(outcome.reply_tail);
    const auto options = understudy::reader_options(words.size() + tail.size());
    if (constexpr std::size_t table_words = 2; tail.size() > 0 && words.size() > table_words) {
      const kj::ArrayPtr<const capnp::word> segments[] = {words.slice(table_words, words.size()),
                                                          tail};
      capnp::SegmentArrayMessageReader reader{{segments, 2}, options};
      return protocol.complete(slot, reader.getRoot<Reply>());
    }
    capnp::FlatArrayMessageReader reader{words, options};
    protocol.complete(slot, reader.getRoot<Reply>());
  } catch (const kj::Exception&) {
    replies.fail(slot, text::unreadable);
  }
}

}  // namespace

redis_broker::redis_broker(caf::actor_config& config, understudy::node_ptr node,
                           redis_options options, understudy::endpoint address,
                           std::uint32_t partitions,
                           std::unique_ptr<understudy::socket_server> sockets)
    : node_actor(config, node),
      options_(options),
      partitions_(partitions),
      sockets_(std::move(sockets)),
      meter_(node->telemetry),
      clients_(*this, [this] { run_iteration(); }),
      batcher_(partitions, understudy::has_coordinator(options_.replication),
               std::bind_front(&redis_broker::on_outcome, this)),
      scans_(*this, clients_, batcher_, meter_, options_, partitions),
      backpressure_(*this, clients_, batcher_, *sockets_, server_, options_, partitions),
      io_(*this, clients_, backpressure_, scans_, *sockets_, server_, options_),
      commands_counter_(
          node->metrics->make_counter("kv_commands_total", "Commands that clients sent")) {
  address.port = sockets_->port();
  server_.node = node->name;
  server_.cluster = node->cluster;
  server_.listen_address = understudy::to_string(address);
  server_.port = address.port;
  server_.clients_max = options_.clients_max;
  server_.batch_reply_bytes_max =
      std::min(server_.batch_reply_bytes_max, options_.buffer_bytes_max / 16);
  server_.default_reads = options_.reads;
  server_.replication = options_.replication;
  server_.started_at = node->ports.clock->now();
  server_.now = [this] { return now(); };
  if (node->memory->is_limited())
    server_.memory = [memory = node->memory] { return memory->status().sample; };
  server_.for_each_session = [this](const std::function<void(const session&)>& visit) {
    clients_.for_each([&](redis_client& client) { visit(client.protocol.client_session()); });
  };
  server_.report_denial = [this](understudy::denial reason, const session& client) {
    shared_node()->access.users->report(reason, "redis", client.peer, client.login.user);
  };
  server_.report_refusal = [this](const command* spec, understudy::request_result result) {
    meter_.record(spec, result);
  };
  server_.audit = [this](const session& client, std::string action) {
    return std::make_unique<understudy::audit_record>(*shared_node(), client.login.user,
                                                      client.peer, std::move(action));
  };
}

caf::behavior redis_broker::make_behavior() {
  set_exit_handler([this](caf::exit_msg& m) {
    if (m.reason == caf::exit_reason::user_shutdown)
      io_.drain();
    else
      quit(m.reason);
  });
  io_.start([this](client_id id) { schedule_cancel(id); });
  const auto key = understudy::actor_key_of("kv/redis");
  register_as(key);
  auto service = understudy::partitioned_client::make(
      shared_node(), handle(), key,
      {.service = "kv", .pending_max = options_.in_flight_max + connection::batch_commands_max},
      partitions_,
      [this](understudy::request_sequence sequence, const understudy::outcome& outcome) {
        on_outcome(sequence, outcome);
      });
  understudy::dispatch_table handlers{service->handlers()};
  batcher_.set_service(std::move(service));
  return serve(std::move(handlers));
}

void redis_broker::intercept(kj::FunctionParam<void()> handle_message) {
  handle_message();
  io_.flush();
}

/// Breaks the reference cycle between this actor and the service client.
void redis_broker::on_exit() {
  node_actor::on_exit();
  batcher_.set_service(nullptr);
  clients_.clear();
  sockets_.reset();
}

void redis_broker::run_iteration() {
  io_.refresh_users();
  clients_.consume_ready([this](std::span<const client_id> ready) {
    process_clients(ready);
    scans_.submit_requests();
  });
}

/// Flushes only between clients. Batches may overtake each other, so the commands of one client
/// must stay in one batch.
void redis_broker::process_clients(std::span<const client_id> ready) {
  server_.local_turn = understudy::duration{std::chrono::milliseconds{5}} /
                       std::max<std::ptrdiff_t>(std::ssize(ready), 1);
  std::size_t released = 0;
  const auto flush_up_to = [&](std::size_t end) {
    batcher_.flush();
    for (; released < end; ++released)
      if (auto* client = clients_.find(ready[released])) client->protocol.release_input();
  };
  for (std::size_t i = 0; i < ready.size(); ++i) {
    auto* client = clients_.find(ready[i]);
    if (client == nullptr) continue;
    if (client->protocol.input_bytes() > request_batcher::batch_bytes_target) flush_up_to(i);
    process_client(*client);
    if (batcher_.batch_full()) flush_up_to(i + 1);
  }
  flush_up_to(ready.size());
}

void redis_broker::process_client(redis_client& client) {
  client_table::clear_ready(client);
  if (!backpressure_.admit(client, io_.draining())) return;
  const auto count = client.protocol.process_input(
      server_, [&](std::uint32_t slot, std::span<const std::string_view> arguments,
                   const transaction* executed) {
        return submit_command(client, slot, arguments, executed);
      });
  server_.commands_total += count;
  if (!client.protocol.busy() && client.protocol.has_input()) clients_.pause_once();
  commands_counter_.add(static_cast<double>(count));
  if (io_.draining()) client.protocol.begin_close();
  scans_.start_if_due(client);
  clients_.mark_dirty(client);
}

/// Implements connection::submit_function.
const char* redis_broker::submit_command(redis_client& client, std::uint32_t slot,
                                         std::span<const std::string_view> arguments,
                                         const transaction* executed) {
  const auto& spec = client.protocol.current_command();
  if (io_.draining()) {
    meter_.record(&spec, understudy::request_result::unavailable);
    return draining_error;
  }
  if (spec.name == "info") {
    request_keyspace(client, slot);
    return nullptr;
  }
  if (executed == nullptr && spec.has(command::full_scan)) {
    scans_.create(client, slot, arguments);
    return nullptr;
  }
  if (batcher_.add({client.id, slot}, client.protocol, arguments, executed, meter_.series_of(spec)))
    return nullptr;
  meter_.record(&spec, understudy::request_result::rejected);
  return cross_partition_error;
}

void redis_broker::request_keyspace(redis_client& client, std::uint32_t slot) {
  // The batcher orders the request among the client's other commands like DBSIZE.
  static constexpr std::string_view arguments[] = {"DBSIZE"};
  const request_origin origin{client.id, ++client.info_serial, false, true};
  client.info_slot = slot;
  (void)batcher_.add(origin, client.protocol, arguments, nullptr,
                     meter_.series_of(client.protocol.current_command()));
  after(keyspace_timeout, [this, origin] { complete_info(origin, nullptr); });
}

/// Writes the reply to INFO, unless the outcome or the timeout has done so. `outcome` is null for
/// the timeout.
void redis_broker::complete_info(request_origin origin, const understudy::outcome* outcome) {
  auto* client = clients_.find(origin.client);
  if (client == nullptr || !client->info_slot || client->info_serial != origin.slot) return;
  const auto slot = *std::exchange(client->info_slot, std::nullopt);
  if (outcome != nullptr && outcome->kind == understudy::outcome_kind::done)
    complete_slot(client->protocol, slot, *outcome);
  else
    client->protocol.complete(slot, {});
  clients_.mark_dirty(*client);
}

/// Waits briefly, because most clients that shut down their sending side have their replies soon.
/// Repeats while the client has further batches of commands in its input.
void redis_broker::schedule_cancel(client_id id) {
  after(std::chrono::milliseconds{50}, [this, id] {
    const auto* client = clients_.find(id);
    if (client == nullptr || client->protocol.busy()) batcher_.cancel(id);
    if (client != nullptr && client->protocol.has_input()) schedule_cancel(id);
  });
}

void redis_broker::on_outcome(understudy::request_sequence sequence,
                              const understudy::outcome& outcome) {
  const auto origin = batcher_.resolve(sequence, outcome);
  if (!origin) return;
  if (origin->is_keyspace) return complete_info(*origin, &outcome);
  if (origin->is_scan) return scans_.on_outcome(origin->client, outcome);
  auto* client = clients_.find(origin->client);
  if (client == nullptr) return;  // The client has disconnected.
  auto& protocol = client->protocol;
  complete_slot(protocol, origin->slot, outcome);
  scans_.start_if_due(*client);
  const auto& replies = protocol.replies();
  if (!protocol.busy() ||
      replies.output().size() + replies.slot_bytes() > connection::output_pause_bytes)
    clients_.mark_dirty(*client);
}

}  // namespace kv
