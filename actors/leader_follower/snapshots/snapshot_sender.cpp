#include "actors/leader_follower/snapshots/snapshot_sender.hpp"

#include "actors/leader_follower/leader.hpp"
#include "actors/leader_follower/replication/replicator.hpp"
#include "actors/leader_follower/snapshots/snapshot_blocks.hpp"
#include "runtime/coverage.hpp"
#include "runtime/ensure.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <algorithm>

namespace understudy::snapshot_sender {

namespace {

using namespace std::chrono_literals;

constexpr duration resend_interval = 300ms;

outgoing_snapshot* find_transfer(leader_actor* self, node_id to) {
  for (auto& transfer : self->state.snapshot_transfers)
    if (transfer.follower == to) return &transfer;
  return nullptr;
}

void send_chunk(leader_actor* self, outgoing_snapshot& transfer, std::string_view bytes,
                std::uint64_t checksum) {
  transfer.last_sent_at = self->now();
  self->send_to<message::SnapshotChunk>(
      transfer.follower,
      [&](message::SnapshotChunk::Builder chunk) {
        chunk.setIndex(transfer.info.id.index.value);
        chunk.setEntryEpoch(transfer.info.id.epoch.value);
        chunk.setSalt(transfer.info.id.salt);
        chunk.setTotalBytes(transfer.info.bytes);
        chunk.setOffset(transfer.offset);
        chunk.setBytes({reinterpret_cast<const kj::byte*>(bytes.data()), bytes.size()});
        chunk.setChecksum(checksum);
        chunk.setWitness(!transfer.witness_bytes.empty());
      },
      bytes.size() / sizeof(capnp::word) + 32);
}

struct snapshot_read {
  std::string bytes;
  std::uint64_t checksum = 0;
};

result<snapshot_read> read_snapshot_chunk(log_files& files, const snapshot_info& info,
                                          std::uint64_t offset, std::size_t bytes_max) {
  snapshot_read chunk;
  auto outcome = files.allocation_gate.enter([&]() -> status {
    auto opened = files.storage->open(snapshot_manager::path_of(files, info), open_mode::read);
    if (!opened) return opened.error();
    chunk.bytes.resize(std::min<std::uint64_t>(bytes_max, info.bytes - offset));
    auto bytes_read = read_fully(**opened, offset, std::as_writable_bytes(std::span{chunk.bytes}));
    if (!bytes_read) return bytes_read.error();
    chunk.bytes.resize(*bytes_read);
    return done{};
  });
  if (!outcome) return outcome.error();
  chunk.checksum = chunk_checksum(info.id, offset, chunk.bytes);
  return chunk;
}

void finish(leader_actor* self, outgoing_snapshot& transfer) {
  if (transfer.witness_bytes.empty()) self->store().snapshots->unpin(transfer.info.id);
  std::erase_if(self->state.snapshot_transfers,
                [&](const outgoing_snapshot& other) { return &other == &transfer; });
}

/// Reads the next chunk and sends the chunk, unless the follower's offset changed during the read.
void send_next(leader_actor* self, outgoing_snapshot& transfer) {
  const auto& limits = self->group().limits;
  transfer.last_sent_at = self->now();
  if (!transfer.witness_bytes.empty()) {
    const auto bytes = std::string_view{transfer.witness_bytes}.substr(transfer.offset,
                                                                       limits.snapshot_chunk_bytes);
    return send_chunk(self, transfer, bytes,
                      chunk_checksum(transfer.info.id, transfer.offset, bytes));
  }
  self->run_job(
      lane::bulk,
      [files = self->store().snapshots->files(), info = transfer.info, offset = transfer.offset,
       bytes_max = limits.snapshot_chunk_bytes] {
        return read_snapshot_chunk(*files, info, offset, bytes_max);
      },
      [self, to = transfer.follower, id = transfer.info.id,
       offset = transfer.offset](result<snapshot_read> chunk) {
        if (self->is_ending()) return;
        auto* current = find_transfer(self, to);
        if (current == nullptr || current->info.id != id || current->offset != offset ||
            current->installed)
          return;
        if (chunk) return send_chunk(self, *current, chunk->bytes, chunk->checksum);
        self->node().ports.log->write(severity::warning, "snapshot_not_read",
                                      {{"error", chunk.error().text}});
        finish(self, *current);
      });
}

/// Sends the next chunk as soon as the snapshot rate limit allows.
void send_when_due(leader_actor* self, outgoing_snapshot& transfer) {
  const auto wait = transfer.next_send_at - self->now();
  const auto rate =
      static_cast<double>(std::max<std::uint64_t>(self->group().limits.snapshot_rate, 1));
  const auto seconds = static_cast<double>(self->group().limits.snapshot_chunk_bytes) / rate;
  transfer.next_send_at =
      std::max(transfer.next_send_at, self->now()) +
      std::chrono::duration_cast<duration>(std::chrono::duration<double>{seconds});
  if (wait <= duration{0}) return send_next(self, transfer);
  transfer.last_sent_at = transfer.next_send_at;
  self->after(wait,
              [self, to = transfer.follower, id = transfer.info.id, offset = transfer.offset] {
                if (self->is_ending()) return;
                auto* current = find_transfer(self, to);
                if (current != nullptr && current->info.id == id && current->offset == offset)
                  send_next(self, *current);
              });
}

/// Builds an in-memory snapshot for a witness, containing only the epoch history and the group
/// configuration.
outgoing_snapshot witness_snapshot(leader_actor* self) {
  const auto& store = self->store();
  const auto index = store.applied;
  const auto epoch = self->log().epoch_at(index);
  ensure(epoch.has_value(), index.value);
  outgoing_snapshot transfer;
  transfer.info.id = {index, *epoch, self->node().ports.random->next() | 1};
  transfer.info.consistent_index = index;
  transfer.witness_bytes = encode_snapshot_prefix(transfer.info, client_sessions{}, store.history,
                                                  store.configurations.at(index));
  encode_snapshot_end(transfer.info, transfer.witness_bytes, transfer.witness_bytes.size());
  transfer.info.bytes = transfer.witness_bytes.size();
  return transfer;
}

/// Returns a transfer of the newest snapshot on disk, and pins that snapshot.
outgoing_snapshot newest_snapshot(snapshot_manager& manager) {
  outgoing_snapshot transfer;
  transfer.info = *manager.request_sendable();
  manager.pin(transfer.info.id);
  return transfer;
}

}  // namespace

void maybe_start(leader_actor* self, follower_progress& peer) {
  auto& s = self->state;
  auto* manager = self->store().snapshots.get();
  if (!peer.witness && (manager == nullptr || manager->request_sendable() == nullptr)) return;
  if (auto* transfer = find_transfer(self, peer.node)) {
    if (!transfer->installed) return;
    finish(self, *transfer);  // The follower installed a snapshot, but needs another.
  }
  const bool reachable =
      self->now() - peer.last_contact <= 2 * self->node().timing.election_timeout_min;
  const auto running = std::count_if(s.snapshot_transfers.begin(), s.snapshot_transfers.end(),
                                     [](const outgoing_snapshot& transfer) {
                                       return !transfer.installed && transfer.witness_bytes.empty();
                                     });
  if (!reachable) return;
  if (!peer.witness &&
      static_cast<std::size_t>(running) >= self->group().limits.snapshot_transfers_max) {
    coverage_mark(coverage_point::snapshot_transfer_queued);
    return;
  }
  if (!peer.witness && manager->request_sendable() == nullptr) return;
  coverage_mark(coverage_point::snapshot_transfer_started);
  if (peer.witness) coverage_mark(coverage_point::witness_snapshot_sent);
  auto transfer = peer.witness ? witness_snapshot(self) : newest_snapshot(*manager);
  transfer.follower = peer.node;
  s.snapshot_transfers.push_back(transfer);
  self->node().ports.log->write(severity::event,
                                self->name_of(peer.node) + " is sent a snapshot of " +
                                    std::to_string(transfer.info.bytes) +
                                    " bytes: it lacks entries that the log no longer has");
  send_chunk(self, s.snapshot_transfers.back(), {}, 0);
}

void handle_reply(leader_actor* self, message::SnapshotReply::Reader reply, const sender& from) {
  if (from.epoch != self->epoch()) return;
  auto* transfer = find_transfer(self, from.node);
  if (transfer == nullptr || transfer->info.id.salt != reply.getSalt() || transfer->installed)
    return;
  if (reply.getCorrupted()) {
    coverage_mark(coverage_point::snapshot_rejected);
    if (transfer->witness_bytes.empty()) self->store().snapshots->discard(transfer->info.id);
    return finish(self, *transfer);
  }
  if (reply.getFinished()) {
    transfer->installed = true;
    transfer->catch_up_index = self->log().last_index();
    transfer->last_sent_at = self->now();
    if (auto* follower = self->state.find(from.node))
      follower->on_snapshot_installed(transfer->info.id.index);
    return replicator::send_missing_entries(self);
  }
  // Ignore a duplicate reply, because the next chunk is already in flight.
  if (transfer->started && reply.getOffset() == transfer->offset &&
      transfer->last_sent_at > self->now() - resend_interval / 2)
    return;
  transfer->started = true;
  transfer->offset = std::min(reply.getOffset(), transfer->info.bytes);
  if (transfer->offset < transfer->info.bytes) send_when_due(self, *transfer);
}

void tick(leader_actor* self, duration timeout) {
  auto& s = self->state;
  for (std::size_t i = s.snapshot_transfers.size(); i-- > 0;) {
    auto& transfer = s.snapshot_transfers[i];
    const auto* follower = s.find(transfer.follower);
    const bool unreachable = replicator::time_since_contact(self, *follower) > timeout;
    if (unreachable) coverage_mark(coverage_point::snapshot_transfer_aborted);
    const bool caught_up = transfer.installed && follower->match >= transfer.catch_up_index;
    const bool superseded = !transfer.installed && follower->match >= transfer.info.id.index;
    if (unreachable || caught_up || superseded) {
      finish(self, transfer);
    } else if (!transfer.installed && self->now() - transfer.last_sent_at > resend_interval) {
      transfer.started = false;
      send_chunk(self, transfer, {}, 0);  // An empty chunk queries the follower's offset.
    }
  }
}

void cancel(leader_actor* self, node_id to) {
  if (auto* transfer = find_transfer(self, to)) finish(self, *transfer);
}

unsigned percent_sent(const leader_actor& self, node_id to) {
  for (const auto& transfer : self.state.snapshot_transfers)
    if (transfer.follower == to && !transfer.installed)
      return static_cast<unsigned>(transfer.offset * 100 /
                                   std::max<std::uint64_t>(transfer.info.bytes, 1));
  return 0;
}

}  // namespace understudy::snapshot_sender
