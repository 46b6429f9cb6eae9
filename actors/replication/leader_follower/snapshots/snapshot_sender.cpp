// A transfer to one follower takes these steps:
// 1. maybe_start() checks that a snapshot is ready and that the limits allow another transfer.
// 2. start() *pins* the snapshot, so that neither it nor the later entries are deleted, and creates
//    the upload.
// 3. handle_reply() passes the follower's replies to the upload. After the installation, normal
//    replication resumes.
// 4. tick() calls finish(), which unpins the snapshot, once the follower has caught up or is
//    unreachable.
//
// A follower with `copy` set is being added by a *move*, and its snapshot counts against the node's
// budget for moves.
#include "actors/replication/leader_follower/snapshots/snapshot_sender.hpp"

#include "actors/replication/leader_follower/leader.hpp"
#include "actors/replication/leader_follower/log/replicator.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_blocks.hpp"
#include "actors/replication/replica/snapshots/snapshot_upload.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/storage/log/corruption.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <algorithm>

namespace understudy::raft::snapshot_sender {

namespace {

using upload_state = snapshot_upload::state;

outgoing_snapshot* find_transfer(leader_actor* self, node_id to) {
  for (auto& transfer : self->state.snapshot_transfers)
    if (transfer.follower == to) return &transfer;
  return nullptr;
}

/// Returns true if the snapshot for `peer` belongs to a move, and an operator has paused the moves.
bool is_paused(leader_actor* self, const tracked_follower& peer) {
  return peer.copy && self->group().move_budget && self->node().view()->are_moves_paused;
}

/// Ends and destroys `transfer`, so that its snapshot and the following entries may be deleted.
void finish(leader_actor* self, outgoing_snapshot& transfer) {
  if (!transfer.is_witness) self->store().snapshots->unpin(transfer.upload->id());
  std::erase_if(self->state.snapshot_transfers,
                [&](const outgoing_snapshot& other) { return &other == &transfer; });
}

/// Reads one chunk of the snapshot file. Blocks.
result<snapshot_upload::chunk> read_file_chunk(log_files& files, const snapshot_info& info,
                                               std::uint64_t offset, std::size_t bytes_max) {
  std::string bytes(std::min<std::uint64_t>(bytes_max, info.bytes - offset), '\0');
  auto outcome = files.allocation_mutex.enter([&]() -> status {
    auto opened = files.storage->open(snapshot_manager::path_of(files, info), open_mode::read);
    if (!opened) return opened.error();
    auto bytes_read = read_fully(**opened, offset, std::as_writable_bytes(std::span{bytes}));
    if (!bytes_read) return bytes_read.error();
    bytes.resize(*bytes_read);
    return done{};
  });
  if (!outcome) return outcome.error();
  return snapshot_upload::chunk{std::move(bytes), info.bytes};
}

/// Returns a source that reads the snapshot `info` from disk, and pins that snapshot.
snapshot_upload::source file_source(leader_actor* self, const snapshot_info& info) {
  auto& manager = *self->store().snapshots;
  manager.pin(info.id);
  return
      [self, info, files = manager.files(), bytes_max = self->group().limits.snapshot_chunk_bytes](
          std::uint64_t offset, snapshot_upload::chunk_callback callback) {
        self->run_on_lane(
            lane::bulk,
            [files, info, offset, bytes_max] {
              return read_file_chunk(*files, info, offset, bytes_max);
            },
            std::move(callback));
      };
}

/// Builds a snapshot for a witness, which holds only the epoch history and the group configuration.
/// Describes the snapshot in `info`, and returns a source that reads the snapshot from memory.
snapshot_upload::source witness_source(leader_actor* self, snapshot_info& info) {
  const auto& store = self->store();
  const auto epoch = self->log().epoch_at(store.applied);
  ensure(epoch.has_value(), store.applied.value);
  info.id = {store.applied, *epoch, self->node().ports.random->next() | 1};
  info.consistent_index = store.applied;
  auto bytes = encode_snapshot_prefix(info, client_sessions{}, store.history,
                                      store.configurations.at(store.applied));
  encode_snapshot_end(info, bytes, bytes.size());
  info.bytes = bytes.size();
  return [bytes = std::move(bytes), bytes_max = self->group().limits.snapshot_chunk_bytes](
             std::uint64_t offset, const snapshot_upload::chunk_callback& callback) {
    callback(snapshot_upload::chunk{bytes.substr(offset, bytes_max), bytes.size()});
  };
}

void start(leader_actor* self, const tracked_follower& peer) {
  const auto follower = peer.node;
  const bool is_witness = peer.witness;
  coverage_mark(coverage_point::snapshot_transfer_started);
  if (is_witness) coverage_mark(coverage_point::witness_snapshot_sent);
  auto info = is_witness ? snapshot_info{} : *self->store().snapshots->request_sendable();
  auto source = is_witness ? witness_source(self, info) : file_source(self, info);

  // A snapshot is expected during a move, and otherwise a sign that the follower was far behind.
  self->node().ports.log->write(peer.copy ? severity::info : severity::event,
                                self->name_of(follower) + " is sent a snapshot of " +
                                    std::to_string(info.bytes) +
                                    " bytes: it lacks entries that the log no longer has");

  const snapshot_upload::settings options{
      .receiver = follower,
      .header = self->replica_envelope(/*overtakes=*/false),
      .id = info.id,
      .total_bytes = info.bytes,
      .rate = self->group().limits.snapshot_rate,
      .witness = is_witness,
      .budget = peer.copy ? self->group().move_budget : nullptr};
  self->state.snapshot_transfers.push_back(
      {follower, std::make_shared<snapshot_upload>(*self, options, std::move(source)), is_witness});
}

/// Verifies a snapshot that a follower has rejected as corrupted, and discards it only if the
/// leader's copy is corrupted too. The follower's own disk may be at fault, and the leader could
/// not restart without its snapshot. An older snapshot is not checked, because it is never sent
/// again.
void discard_if_corrupted(leader_actor* self, const snapshot_id& id) {
  auto& manager = *self->store().snapshots;
  const auto* info = manager.request_sendable();
  if (info == nullptr || info->id != id) return;
  self->run_on_lane(
      lane::bulk,
      [files = manager.files(), path = snapshot_manager::path_of(*manager.files(), *info)] {
        const auto read = retry_if_corrupted([&] {
          return read_snapshot(*files->storage, path,
                               {[](auto) {}, [](auto, auto) { return true; }});
        });
        return !read && read.error().code == errc::corrupted;
      },
      [self, id](bool is_corrupted) {
        if (is_corrupted && !self->is_ending()) self->store().snapshots->discard(id);
      });
}

void handle_reply(leader_actor* self, message::SnapshotReply::Reader reply, const sender& from) {
  auto* transfer = find_transfer(self, from.node);
  if (from.epoch != self->epoch() || transfer == nullptr || !transfer->upload->is_active()) return;
  auto& upload = *transfer->upload;
  upload.handle_reply(reply);

  if (upload.current_state() == upload_state::corrupted) {
    coverage_mark(coverage_point::snapshot_rejected);
    if (!transfer->is_witness) discard_if_corrupted(self, upload.id());
    finish(self, *transfer);
  } else if (upload.current_state() == upload_state::installed) {
    // The transfer stays until the follower has caught up. Otherwise the entries that follow the
    // snapshot could be compacted, and the follower would need the next snapshot.
    transfer->catch_up_index = self->log().last_index();
    if (auto* follower = self->state.find(from.node))
      follower->progress.on_snapshot_installed(upload.id().index);
    replicator::send_missing_entries(self);
  }
}

/// Keeps the entries that lagging followers still need. They would otherwise need a snapshot, which
/// adds to the load that has made them lag.
///
/// The partitions divide the retained log equally, but one of them may get all writes. With 64
/// partitions, a follower of that partition would need a snapshot as soon as it lags by 1 MiB. For
/// a follower that responds, a partition may therefore keep as much as the whole service. A
/// follower that lags by more than the stall timeout is given up, which bounds the total.
void hold_log_for_followers(leader_actor* self, duration timeout) {
  auto slowest = self->log().last_index();
  for (const auto& each : self->state.followers) {
    const bool can_use_log = each.progress.match().next() >= self->log().first_index();
    const bool responds = replicator::time_since_contact(self, each) <= timeout;
    const bool is_stalled =
        each.sync.lag(self->now(), self->now()) > self->node().timing.stall_timeout;
    if (can_use_log && responds && !is_stalled) slowest = std::min(slowest, each.progress.match());
  }

  const auto& spec = self->group();
  if (const auto& manager = self->store().snapshots)
    manager->hold_log(slowest, spec.limits.retention.bytes * spec.partition.count);
}

}  // namespace

void maybe_start(leader_actor* self, tracked_follower& peer) {
  if (is_paused(self, peer)) return;

  // A witness gets a snapshot that is built on demand. Any other follower waits for a file.
  auto* manager = self->store().snapshots.get();
  if (!peer.witness && (manager == nullptr || manager->request_sendable() == nullptr)) return;
  if (auto* transfer = find_transfer(self, peer.node)) {
    if (transfer->upload->is_active()) return;
    finish(self, *transfer);  // The follower installed a snapshot, but needs another.
  }

  // A transfer to a follower that is down would only block the others and the compaction.
  if (self->now() - peer.contact.last_reply_at() > 2 * self->node().timing.election_timeout_min)
    return;
  if (peer.witness) return start(self, peer);

  // Limit the load on the leader's disk and links. A later call starts the transfers that wait.
  const auto running =
      std::ranges::count_if(self->state.snapshot_transfers, [](const outgoing_snapshot& transfer) {
        return transfer.upload->is_active() && !transfer.is_witness;
      });
  if (static_cast<std::size_t>(running) >= self->group().limits.snapshot_transfers_max)
    return coverage_mark(coverage_point::snapshot_transfer_queued);
  if (manager->request_sendable() != nullptr) start(self, peer);
}

typed_handler reply_handler(leader_actor* self) {
  return on<message::SnapshotReply>(std::bind_front(handle_reply, self));
}

void tick(leader_actor* self, duration timeout) {
  hold_log_for_followers(self, timeout);

  // Go backwards, because finish() erases the transfer.
  auto& s = self->state;
  for (auto end = s.snapshot_transfers.size(); end > 0; --end) {
    auto& transfer = s.snapshot_transfers[end - 1];
    auto& upload = *transfer.upload;
    const auto* follower = s.find(transfer.follower);
    const bool unreachable = replicator::time_since_contact(self, *follower) > timeout;
    if (unreachable) coverage_mark(coverage_point::snapshot_transfer_aborted);

    const bool has_failed = unreachable || upload.current_state() == upload_state::unreadable;
    const auto needed_until = std::max(transfer.catch_up_index, upload.id().index);
    const bool has_caught_up = follower->progress.match() >= needed_until;
    if (has_failed || has_caught_up || is_paused(self, *follower))
      finish(self, transfer);
    else
      upload.tick();
  }
}

void cancel(leader_actor* self, node_id to) {
  if (auto* transfer = find_transfer(self, to)) finish(self, *transfer);
}

std::uint64_t bytes_sent(leader_actor* self, node_id to) {
  const auto* transfer = find_transfer(self, to);
  return transfer == nullptr ? 0 : transfer->upload->bytes_sent();
}

unsigned percent_sent(const leader_actor& self, node_id to) {
  for (const auto& transfer : self.state.snapshot_transfers)
    if (transfer.follower == to) return transfer.upload->percent_sent();
  return 0;
}

}  // namespace understudy::raft::snapshot_sender
