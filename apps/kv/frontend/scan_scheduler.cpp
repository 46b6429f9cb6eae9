#include "apps/kv/frontend/scan_scheduler.hpp"

#include "apps/kv/commands/command_context.hpp"

namespace kv {

namespace {

constexpr std::size_t scan_requests_max = 8;

void record_scan_outcome(redis_client& client, const understudy::outcome& outcome) {
  if (outcome.kind != understudy::outcome_kind::done) {
    client.scan_result = understudy::result_of(outcome.kind, outcome.reason);
    return client.scan->fail(error_reply_for(outcome, true));
  }
  client.protocol.client_session().observe(outcome);
  const auto words = understudy::as_words(outcome.reply);
  try {
    capnp::FlatArrayMessageReader reader{words, understudy::reader_options(words.size())};
    client.scan->handle_reply(reader.getRoot<Reply>());
  } catch (const kj::Exception&) {
    client.scan->fail("ERR cannot decode the reply to a SCAN request");
  }
}

}  // namespace

scan_scheduler::scan_scheduler(understudy::node_actor& context, client_table& clients,
                               request_batcher& batcher, command_meter& meter,
                               const redis_options& options, std::uint32_t partitions)
    : context_(context),
      clients_(clients),
      batcher_(batcher),
      meter_(meter),
      partitions_(partitions),
      reply_bytes_max_(std::min(4 * options.output_bytes_max, options.buffer_bytes_max / 2)) {}

void scan_scheduler::create(redis_client& client, std::uint32_t slot,
                            std::span<const std::string_view> arguments) {
  const auto random = context_.node().ports.random->next();
  client.scan = std::make_unique<key_scan>(
      arguments, key_scan::options{partitions_, random, reply_bytes_max_});
  client.scan_slot = slot;
  client.scan_command = &client.protocol.current_command();
  client.scan_started_at = context_.now();
  client.scan_result = understudy::request_result::done;
}

void scan_scheduler::enqueue(redis_client& client) {
  runnable_.push_back(client.id);
  clients_.request_iteration();
}

void scan_scheduler::submit_requests() {
  while (in_flight_ < scan_requests_max && !runnable_.empty()) {
    const auto id = runnable_.front();
    runnable_.pop_front();
    auto* client = clients_.find(id);
    if (client == nullptr || !is_running(*client)) continue;
    const auto arguments = client->scan->next();
    if (!arguments) continue;
    runnable_.push_back(id);  // The scan may have requests for other partitions.
    // The batcher always accepts a scan request. The metrics count only the whole command.
    (void)batcher_.add({id, client->scan_slot, true}, client->protocol, *arguments, nullptr, {});
    ++in_flight_;
    batcher_.flush();
  }
}

void scan_scheduler::on_outcome(client_id id, const understudy::outcome& outcome) {
  --in_flight_;
  if (!runnable_.empty()) clients_.request_iteration();
  auto* client = clients_.find(id);
  if (client == nullptr) return;
  record_scan_outcome(*client, outcome);
  clients_.mark_dirty(*client);  // The keys count against the budget for buffers.
  if (!client->scan->is_done()) return enqueue(*client);
  meter_.record(client->scan_command, client->scan_result,
                context_.now() - client->scan_started_at);
  write_chunk(*client);
}

void scan_scheduler::write_chunk(redis_client& client) {
  bool more = false;
  client.protocol.replies().append_chunk(client.scan_slot, [&](resp_writer& writer) {
    return more = client.scan->write_chunk(writer);
  });
  if (!more) client.scan.reset();
  clients_.mark_dirty(client);
}

void scan_scheduler::continue_reply(redis_client& client) {
  if (!is_replying(client)) return;
  if (!client.protocol.replies().output().empty() || client.output_congested()) return;
  // Deferring lets the broker serve other clients between two chunks.
  context_.defer([this, id = client.id] {
    auto* found = clients_.find(id);
    if (found != nullptr && is_replying(*found)) write_chunk(*found);
  });
}

}  // namespace kv
