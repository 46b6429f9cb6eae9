#include "actors/leader_follower/snapshots/snapshot_receiver.hpp"

#include "actors/leader_follower/disk/losing.hpp"
#include "actors/leader_follower/follower.hpp"
#include "actors/leader_follower/open_store.hpp"
#include "actors/leader_follower/snapshots/received_snapshot.hpp"
#include "runtime/ensure.hpp"
#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

namespace us::rules {

bool needs_snapshot(const change_log& log, log_index commit, const snapshot_id& offered) {
  if (mutant(bug::older_snapshot_installed)) return true;
  return offered.index > commit && log.epoch_at(offered.index) != offered.epoch;
}

chunk_verdict judge(const std::optional<reception>& now, const snapshot_chunk& chunk) {
  const bool same = now && (now->id == chunk.id || mutant(bug::chunk_of_another_snapshot_taken));
  if (now && now->busy) return chunk_verdict::ignored;
  if (!same) {
    if (now) probe(rare::chunk_of_another_snapshot);
    return chunk_verdict::begins;
  }
  const bool fits = chunk.offset == now->written && !chunk.bytes.empty() &&
                    chunk.bytes.size() <= now->total - now->written && chunk.total == now->total;
  if (!fits && !chunk.bytes.empty()) probe(rare::chunk_out_of_order);
  return fits ? chunk_verdict::taken : chunk_verdict::repeats;
}

}  // namespace us::rules

namespace us::receiving {

namespace {

using rules::chunk_verdict;
using rules::snapshot_chunk;

constexpr std::uint64_t snapshot_bytes_max = std::uint64_t{1} << 40;  // of what a leader may claim

/// Of what is received so much is synced at a time: each sync holds up those of the logs on this
/// disk, and so would one of all of it.
constexpr std::uint64_t chunks_per_sync = 16;

/// What a job on the disk found or did.
struct outcome {
  status done = us::done{};
  std::uint64_t written = 0;
  loaded_snapshot snapshot;
};

std::string path_of(const log_files& files, const snapshot_id& id, snapshot_kind kind) {
  return path_in(files.directory, {id.index, id.salt, kind});
}

snapshot_chunk read_chunk(message::SnapshotChunk::Reader from) {
  const auto bytes = from.getBytes();
  return {{{from.getIndex()}, {from.getEntryEpoch()}, from.getSalt()},
          from.getTotal(),
          from.getOffset(),
          {reinterpret_cast<const char*>(bytes.begin()), bytes.size()},
          from.getCheck()};
}

void tell(follower_actor* self, node_id to, const snapshot_id& id, std::uint64_t offset,
          bool finished, bool damaged = false) {
  self->send_to<message::SnapshotReply>(to, [&](message::SnapshotReply::Builder reply) {
    reply.setIndex(id.index.value);
    reply.setSalt(id.salt);
    reply.setOffset(offset);
    reply.setFinished(finished);
    reply.setDamaged(damaged);
  });
}

/// To be run here after a job: calls `then(outcome)` if this role still receives the same snapshot.
template <class Then>
task after_job(follower_actor* self, const std::shared_ptr<outcome>& found, Then then) {
  self->state.receiving->busy = true;
  return task{[self, found, id = self->state.receiving->id, then = std::move(then)] {
    auto& now = self->state.receiving;
    if (self->ending() || !now || now->id != id) return;
    now->busy = false;
    if (found->done) return then(*found);
    self->node().ports.log->write(severity::warning, "snapshot_not_received",
                                  {{"error", found->done.error().text}});
    now.reset();  // the leader asks again how far it is
  }};
}

/// Runs `work(files, outcome)` off this thread, then `then(outcome)` here.
template <class Work, class Then>
void on_disk(follower_actor* self, Work work, Then then) {
  auto found = std::make_shared<outcome>();
  self->node().ports.executor->run(
      lane::bulk,
      [found, files = self->store().snapshots->files(), work = std::move(work)] {
        found->done = files->preparing.enter([&] { return work(*files, *found); });
      },
      self->handle(), after_job(self, found, std::move(then)));
}

/// The same, for work that takes long: again and again until it returns a status, or until this
/// role no longer receives that snapshot. Its successor may be at the same files.
template <class Work, class Then>
void in_steps(follower_actor* self, Work work, Then then) {
  auto found = std::make_shared<outcome>();
  const auto wanted = std::make_shared<const done>();
  self->state.receiving->wanted = wanted;
  self->node().ports.executor->run_steps(
      [found, files = self->store().snapshots->files(), work = std::move(work),
       wanted = std::weak_ptr{wanted}] {
        bool more = false;
        found->done = files->preparing.enter([&]() -> status {
          if (wanted.expired()) return failure{errc::wrong_owner, "nobody waits for it any more"};
          const auto ended = work(*files, *found);
          more = !ended;
          return ended.value_or(done{});
        });
        return more;
      },
      self->handle(), after_job(self, found, std::move(then)));
}

/// What a failed sync covered can be read, but may never reach the disk, and a later sync would say
/// nothing of it: the file goes, and the transfer begins anew.
status sync_or_drop(disk& where, const std::string& path, file& written) {
  auto synced = written.sync();
  if (!synced) (void)where.remove(path);
  return synced;
}

/// Keeps what is there of this snapshot, and deletes what is there of others.
status prepare(const log_files& files, const snapshot_id& id, outcome& found) {
  auto& disk = *files.where;
  auto names = list_snapshots(disk, files.directory);
  if (!names) return names.error();
  for (const auto& name : *names)
    if (name.kind == snapshot_kind::incoming && (name.index != id.index || name.salt != id.salt))
      if (auto removed = disk.remove(path_in(files.directory, name)); !removed) return removed;
  const auto path = path_of(files, id, snapshot_kind::incoming);
  auto opened = disk.open(path, open_mode::create);
  if (!opened) return opened.error();
  auto whole = verified_prefix(disk, path, id);
  if (!whole) return whole.error();
  found.written = *whole;
  if (auto cut = (*opened)->truncate(*whole); !cut) return cut;
  if (auto synced = sync_or_drop(disk, path, **opened); !synced) return synced;
  return disk.sync_directory(files.directory);
}

struct received_chunk {
  std::uint64_t offset = 0;
  std::string bytes;
  std::uint64_t check = 0;
  bool synced = false;  ///< with all before it

  std::uint64_t end() const { return offset + bytes.size(); }
};

status write(const log_files& files, const snapshot_id& id, const received_chunk& received) {
  if (chunk_check(id, received.offset, received.bytes) != received.check)
    return failure{errc::corrupted, "a part of a snapshot was damaged on its way"};
  const auto path = path_of(files, id, snapshot_kind::incoming);
  auto opened = files.where->open(path, open_mode::read_write);
  if (!opened) return opened.error();
  auto put = (*opened)->write_at(received.offset, std::as_bytes(std::span{received.bytes}));
  return put && received.synced ? sync_or_drop(*files.where, path, **opened) : put;
}

/// 0: they lie in memory.
std::uint64_t number_of(state& records) {
  auto* stored = records.stored();
  return stored != nullptr ? stored->name().number : 0;
}

state_destination destination_of(follower_actor* self) {
  const auto& node = self->node();
  return {self->group().engine,
          {node.ports.disk, record_directory(self->group().directory)},
          node.ports.random->next() | 1,
          number_of(*self->store().state)};
}

/// The first of the entries committed here that the group, by the epochs of a snapshot, has
/// committed others instead of.
std::optional<log_index> first_overruled(const replica_store& store, const epoch_history& group) {
  const auto differs = [&](log_index index) {
    const auto here = store.log->epoch_at(index);
    const auto there = group.at(index);
    return here && there && *here != *there;
  };
  auto index = store.commit;
  if (index.none() || !differs(index)) return std::nullopt;
  while (index > store.log->first_index() && differs(index.previous())) index = index.previous();
  return index;
}

/// Everything is on the disk and loaded. No entry was taken meanwhile.
void install(follower_actor* self, node_id leader, loaded_snapshot& found) {
  auto& s = self->state;
  auto& store = self->store();
  if (const auto first = first_overruled(store, found.epochs))
    return losing::overruled(self, *first);
  const auto id = found.info.id;
  const auto total = s.receiving->total;
  ensure(rules::needs_snapshot(*store.log, store.commit, id), id.index.value);
  probe(rare::snapshot_installed);
  s.receiving.reset();
  if (found.members.index() > self->configuration().index()) probe(rare::configuration_from_snapshot);
  const auto former_number = number_of(*store.state);
  auto former = std::make_shared<std::unique_ptr<state>>(std::move(store.state));
  store.install(found);
  self->publish_member_addresses();
  s.verified = id.index;
  s.acknowledges = false;
  self->node().ports.log->write(severity::event,
                                self->node().name + " caught up by a snapshot of " +
                                    std::to_string(found.info.records) + " records");
  // Freeing a large state takes its time: not on this thread.
  self->node().ports.executor->run(
      lane::idle,
      [former, former_number, records = destination_of(self).records] {
        former->reset();
        if (former_number != 0) (void)remove_state(records, former_number);  // else at next opening
      },
      self->handle(), task{});
  tell(self, leader, id, total, true);
}

void resume(follower_actor* self, node_id leader);

/// The snapshot takes the place of everything that is not committed here.
bool may_install(follower_actor* self, node_id leader) {
  auto& now = *self->state.receiving;
  now.busy = true;
  const auto reason = "a snapshot of leader " + self->name_of(leader) + " took its place";
  const bool noted = losing::noted_after(self, self->store().commit, reason,
                                         [self, leader, id = now.id](bool noted_now) {
                                           auto& again = self->state.receiving;
                                           if (!again || again->id != id) return;
                                           again->busy = false;
                                           if (noted_now) return resume(self, leader);
                                           again.reset();  // the leader asks again how far it is
                                         });
  if (noted) now.busy = false;
  return noted;
}

void resume(follower_actor* self, node_id leader) {
  auto& now = *self->state.receiving;
  if (now.written < now.total || now.total == 0)
    return tell(self, leader, now.id, now.written, false);
  if (!rules::needs_snapshot(*self->store().log, self->store().commit, now.id)) {
    probe(rare::snapshot_came_late);  // entries of another leader were faster
    tell(self, leader, now.id, now.total, true);
    self->state.receiving.reset();
    return;
  }
  if (!may_install(self, leader)) return;
  now.installing = true;
  const auto all = std::make_shared<received_snapshot>(now.id, destination_of(self));
  in_steps(
      self,
      [all](const log_files& files, outcome& found) -> std::optional<status> {
        const auto ended = all->step(files, found.snapshot);
        if (!ended || *ended || ended->error().code != errc::corrupted) return ended;
        found.snapshot.info = {};
        return us::done{};
      },
      [self, leader](outcome& found) {
        if (!found.snapshot.info.id.index.none()) return install(self, leader, found.snapshot);
        auto& again = *self->state.receiving;
        again.written = 0;
        tell(self, leader, again.id, 0, false, true);
        self->state.receiving.reset();
      });
}

void begin(follower_actor* self, node_id leader, const snapshot_chunk& chunk) {
  auto& s = self->state;
  s.receiving = rules::reception{chunk.id, chunk.total, 0, false};
  on_disk(
      self,
      [id = chunk.id](const log_files& files, outcome& found) { return prepare(files, id, found); },
      [self, leader](outcome& found) {
        if (found.written > 0) probe(rare::transfer_resumed);
        self->state.receiving->written = found.written;
        resume(self, leader);
      });
}

}  // namespace

void take(follower_actor* self, message::SnapshotChunk::Reader from_leader, const sender& from) {
  auto& s = self->state;
  auto& store = self->store();
  const auto chunk = read_chunk(from_leader);
  if (!store.snapshots || chunk.total > snapshot_bytes_max) return;
  if (s.overruled) return;
  const auto here = store.log->epoch_at(chunk.id.index);
  if (chunk.id.index <= store.commit && here && *here != chunk.id.epoch)
    return losing::overruled(self, store.log->first_index());
  if (!rules::needs_snapshot(*store.log, store.commit, chunk.id)) {
    if (!s.receiving || !s.receiving->busy) s.receiving.reset();
    return tell(self, from.node, chunk.id, chunk.total, true);
  }
  switch (rules::judge(s.receiving, chunk)) {
    case chunk_verdict::ignored: return;
    case chunk_verdict::repeats:
      return tell(self, from.node, s.receiving->id, s.receiving->written, false);
    case chunk_verdict::begins: return begin(self, from.node, chunk);
    case chunk_verdict::taken: break;
  }
  received_chunk received{chunk.offset, std::string{chunk.bytes}, chunk.check};
  const auto a_sync = chunks_per_sync * self->group().limits.snapshot_chunk_bytes;
  const auto end = received.end();
  received.synced = end == chunk.total || end / a_sync > received.offset / a_sync;
  on_disk(
      self,
      [id = s.receiving->id, received = std::move(received)](const log_files& files, outcome&) {
        return write(files, id, received);
      },
      [self, leader = from.node, end](outcome&) {
        self->state.receiving->written = end;
        resume(self, leader);
      });
}

}  // namespace us::receiving
