#include "actors/multi_writer/replica_base.hpp"

#include "actors/client/service_client.hpp"
#include "actors/multi_writer/reporting.hpp"
#include "actors/replica/periodic_tasks.hpp"
#include "runtime/mutants.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace us::multi_writer {

replica_base::replica_base(caf::actor_config& config, node_ptr node, group of)
    : node_actor(config, std::move(node)), group_(std::move(of)), name_(group_.name()) {
  when_stopped([this] { stop(); });
}

void replica_base::on_exit() {
  node_actor::on_exit();
  hide(*this);
  losing_.reset();
  requests_.reset();
  transfer_.reset();
  exchange_.reset();
  store_.reset();
}

caf::behavior replica_base::make_behavior() {
  listen_as(replica_key(group_.service.name(), group_.partition));
  open(&store::open);
  // What comes before the store is open, or before this node may lead, is asked for again.
  dispatch_table table{
      {on_frame<message::SubmitBatch>([this](const frame& f, const us::sender& from) {
         take_request(f, from);
         wake(true);
       }),
       on_frame<message::OpenSession>(
           [this](const frame& f, const us::sender& from) { take_request(f, from); }),
       on_frame<message::EntryBundles>([this](const frame& entries, const us::sender& from) {
         if (!exchange_) return;
         exchange_->take(entries, from);
         schedule_flush();
         heard();
         begin_if_possible();
         wake();
       }),
       on<message::ReplicaHas>([this](auto has, const us::sender& from) {
         exchange_ ? exchange_->hear(has, from) : rebuild_if_possible(has, from);
         wake();
       }),
       on<message::RecordsWanted>([this](auto wanted, const us::sender& from) {
         if (!transfer_ || !node().has_node(from.node)) return;
         transfer_->give(wanted, from);
         schedule_flush();
       }),
       on<message::RecordsSnapshotChunk>([this](auto chunk, const us::sender& from) {
         if (transfer_) take_records(chunk, from);
       }),
       on<message::WatchLeader>(
           [this](auto, const us::sender& from) { watchers_.add(from, leading()); }),
       on<message::TransferRequest>([this](auto request, const us::sender& from) {
         (void)send_frame<message::TransferReply>(
             from.where(), {}, [&](message::TransferReply::Builder reply) {
               reply.setNonce(request.getNonce());
               reply.setReason(name_ + " " + std::string{group_.words.not_chosen});
             });
       }),
       on<message::ConfChangeRequest>([this](auto request, const us::sender& from) {
         (void)send_frame<message::ConfChangeReply>(
             from.where(), {}, [&](message::ConfChangeReply::Builder reply) {
               reply.setNonce(request.getNonce());
               reply.setOutcome(message::ConfChangeReply::Outcome::REJECTED);
               reply.setText(name_ + " " + std::string{group_.words.not_changed});
             });
       }),
       on<message::StatusRequest>([this](auto, const us::sender& from) { report(from); })}};
  for (auto& each : more_frames()) table.add(std::move(each));
  return serve(std::move(table), more_handlers());
}

// -- beginning

void replica_base::open(opening how) {
  run_job(
      lane::log,
      [how, ports = node().ports, name = node().name, of = group_] { return how(ports, name, of); },
      [this](auto store) { opened(std::move(store)); });
}

void replica_base::opened(result<std::unique_ptr<multi_writer::store>> store) {
  if (phase_ == phase::ending) return quit();
  if (!store && store.error().code == errc::corrupted) {
    phase_ = phase::damaged;
    damage_ = store.error().text;
    return node().ports.log->write(
        severity::event, node().name + ": the change log of " + name_ +
                             " is damaged. It will be rebuilt once another node is reached that "
                             "has the records: " +
                             damage_);
  }
  if (!store) {
    node().ports.log->write(severity::event, node().name + " cannot use its change log of " +
                                                 name_ + ": " + store.error().text);
    return fail(store.error().text);
  }
  store_ = std::move(*store);
  store_->attach(handle(),
                 {[this] { disks_have_more(); }, [this](const failure& reason) { fail(reason.text); }});
  exchange_ = std::make_unique<exchange>(
      *this, group_, *store_,
      exchange::callbacks{[this](const crdt::conflict& met) { conflict(met); },
                          [this] {
                            heard();
                            send_ready_replies();
                            begin_if_possible();
                            may_end();
                          }});
  transfer_ = std::make_unique<records_transfer>(*this, group_, *store_, exchange_->run());
  requests_ = std::make_unique<requests>(*this, group_, *store_, *exchange_);
  losing_ = std::make_unique<losing>(*this, group_, *store_, *exchange_);
  for (const auto& key : store_->take_contested()) losing_->met(key);
  if (!group_.strict) store_->forget_requests(node().date_ms());
  phase_ = phase::catching_up;
  since_ = now();
  if (group_.strict && store_->copied() && store_->begun()) count_as_new("its files are copies");
  show(*this);
  tick();
}

/// Not while nobody else has the records: should all logs read wrongly at once, a person has to
/// decide which of them is given up.
void replica_base::rebuild_if_possible(message::ReplicaHas::Reader has, const us::sender& from) {
  const auto& all = group_.replicas;
  if (phase_ != phase::damaged || !has.getBegun()) return;
  if (std::ranges::find(all, from.node) == all.end()) return;
  phase_ = phase::opening;
  damage_.clear();
  node().ports.log->write(severity::event,
                          node().name + ": data of " + name_ +
                              " is damaged and will be rebuilt from the other replicas; the old is "
                              "kept under a name ending in .damaged");
  open(&store::open_empty);
}

void replica_base::tick() {
  const auto number = ++tick_count_;
  exchange_->tick();
  if (!store_->records_on_disk()) exchange_->forget_offers();
  if (const auto from = exchange_->offering(); from && !store_->log().full())
    transfer_->fetch(*from);
  // A copy behind entries that are cut yet would go with them, and what it replaces is gone.
  const bool may_copy = exchange_->gives();
  if (may_copy && !copying_ && store_->copy_due()) copy_records();
  if (const bool was = std::exchange(full_, store_->log().full()); was != full_)
    node().ports.log->write(
        severity::event, full_ ? "the disk of " + node().name + " is full: it takes no writes of " +
                                     name_ + " but deletes"
                               : "the disk of " + node().name + " has space again");
  losing_->tick();
  if (now() - measured_ >= std::chrono::seconds{1}) {
    measured_ = now();
    measure(node(), group_, *store_, *exchange_, losing_->contested());
    if (full_ && may_copy) store_->copy_if_small();
  }
  requests_->send_ready_replies();  // some clients give up
  beaten();
  begin_if_possible();
  complain();
  may_end();
  quiescent_ = phase_ == phase::leading && exchange_->is_quiescent();
  after(quiescent_ ? exchange_->quiescent_interval() : duration{node().timing.leader_heartbeat}, [this, number] {
    if (number == tick_count_) tick();
  });
}

/// The next beat comes at once if it would come late, and something is new. `asked`: by a client:
/// there is no rest soon.
void replica_base::wake(bool asked) {
  if (asked && exchange_) exchange_->unquiesce();
  if (!quiescent_ || (phase_ == phase::leading && exchange_->is_quiescent())) return;
  quiescent_ = false;
  tick();
}

void replica_base::begin_if_possible() {
  if (phase_ != phase::catching_up || bootstrapping_ || !store_->records_on_disk()) return;
  const auto others = exchange_->judge();
  if (!may_begin(others, now() - since_)) return;
  if (store_->begun()) return begin();
  // All directories may have been put back from copies: then none has begun, and yet they have
  // data.
  const bool lacks_data = group_.existing && store_->log().last_index().none();
  if (!others.caught_up || (others.begun == 0 && (lacks_data || !others.every))) return;
  found(others);
}

/// Its directory is new, and it has what the others have.
void replica_base::found(const exchange::standing& others) {
  const bool majority_new = group_.replicas.size() - others.begun >= group_.majority();
  if (store_->records().applied().empty()) {
    // One event for all partitions that have the same replicas.
    const auto nodes = node().nodes.size();
    const bool apart = group_.replicas.size() < nodes;
    const bool tells =
        group_.partition.index < (apart ? nodes : 1) && group_.replicas.front() == node().id;
    node().ports.log->write(tells ? severity::event : severity::info,
                            begins_empty_text(apart ? name_ : group_.service.name()));
  } else if (group_.strict && others.begun > 0 && majority_new) {
    node().ports.log->write(severity::event,
                            node().name + ": a majority of the disks of " + name_ +
                                " is new or was lost. What only these had is gone, also answered "
                                "writes; the service goes on with what the others have");
  }
  bootstrapping_ = true;
  store_->begin(node().id, [this] {
    bootstrapping_ = false;
    begin_if_possible();
  });
}

void replica_base::begin() {
  phase_ = phase::leading;
  exchange_->serve(true);
  node().ports.log->write(severity::event, node().name + " takes requests of " + name_);
  if (!std::exchange(keeps_up_, true))
    keep_up(*this, group_.service, name_,
            [this](const service::periodic_task& work) -> std::optional<periodic_task_result> {
              if (phase_ == phase::ending) return std::nullopt;
              // Every replica would do the same work on the same records.
              const bool more = takes_requests() && keeps_up() && requests_->run_periodic_task(work);
              schedule_flush();
              return periodic_task_result{more};
            });
  changed();
  tell_watchers();
}

/// One that may lack what it had confirmed would break the promise of every majority with it.
void replica_base::count_as_new(const std::string& reason) {
  node().ports.log->write(
      severity::event, node().name + " may lack what its disk once had of " + name_ + ": " + reason +
                           ". It takes part again once it has what the others have");
  store_->begin_again();
}

void replica_base::doubt_disk() {
  count_as_new("an older copy of the disk was put back, as the others remember");
  step_back();
}

void replica_base::step_back() {
  exchange_->serve(false);
  phase_ = phase::catching_up;
  since_ = now();
  changed();
  tell_watchers();
}

// -- all records

/// Piece by piece, so that neither the clients nor the disk wait for all of it.
void replica_base::copy_records() {
  copying_ = store_->copying() || store_->copy_due();
  if (!copying_) return;
  if (store_->log().full()) return after(std::chrono::seconds{1}, [this] { copy_records(); });
  requests_->flush_batch();
  const auto bytes = store_->copy_some();
  copying_ = store_->copying();
  if (!copying_) return;
  const std::chrono::duration<double> pause{static_cast<double>(bytes) /
                                            static_cast<double>(group_.limits.snapshot_rate)};
  after(std::chrono::duration_cast<duration>(pause), [this] { copy_records(); });
}

void replica_base::take_records(message::RecordsSnapshotChunk::Reader chunk, const us::sender& from) {
  if (!transfer_->take(chunk, from)) return;
  requests_->flush_batch();
  const auto bytes = transfer_->bytes();
  exchange_->forget_offers();
  // What is not written would stay in memory.
  if (!store_->log().has_room(bytes)) return (void)transfer_->release_chunks();
  const loop_work now{*node().ports.busy_heartbeat, "taking all records"};
  const auto taken = store_->take_records(transfer_->release_chunks());
  node().ports.log->write(
      severity::event,
      node().name + (taken ? " has taken all records of " + name_ + " from " +
                                 node().name_of(from.node) + ", " + std::to_string(bytes) +
                                 " bytes: no log reaches back to what it lacked"
                           : " cannot take the records of " + name_ + " from " +
                                 node().name_of(from.node) + ": " + taken.error().text));
  if (taken) losing_->took_records();
  for (const auto& key : store_->take_contested()) losing_->met(key);
  if (taken) took_records();
  schedule_flush();
  begin_if_possible();
}

// -- leading

void replica_base::cut_log(log_index first, const std::string& reason) {
  if (!store_->log().idle()) return;
  store_->log().truncate_after(first.previous());
  fail(name_ + " begins anew on " + node().name + ": " + reason);
}

void replica_base::execute(const frame& f, const us::sender& from, const requests::terms& how) {
  opened_frame opened{f};
  if (f.head().type == capnp::typeId<message::OpenSession>())
    return requests_->open_session(opened.body<message::OpenSession>(), from);
  requests_->execute(opened.body<message::SubmitBatch>(), f.size(), from, how);
  schedule_flush();
}

void replica_base::schedule_flush() {
  if (std::exchange(flush_scheduled_, true)) return;
  defer([this] {
    flush_scheduled_ = false;
    requests_->flush_batch();
    requests_->send_ready_replies();
    wake();
  });
}

/// An open turn answers at its end, after its entries have left. So the disks work while the
/// answers are written to the clients' sockets. A seat that ends may not see the end of its turn.
void replica_base::send_ready_replies() {
  if (!flush_scheduled_ || phase_ == phase::ending) requests_->send_ready_replies();
}

void replica_base::disks_have_more() {
  exchange_->durable();
  disk_has_more();
  send_ready_replies();
  may_end();
}

void replica_base::conflict(const crdt::conflict& met) {
  losing_->met(met.key, met.is_late);
  count_conflict(node(), group_, met);
}

// -- ending

void replica_base::stop() {
  const auto before = std::exchange(phase_, phase::ending);
  if (before == phase::damaged) return quit();
  if (before == phase::opening) return;
  since_ = now();
  requests_->flush_batch();
  exchange_->serve(false);
  changed();
  wake();
  may_end();
}

void replica_base::may_end() {
  if (phase_ != phase::ending || !store_) return;
  const auto peers = exchange_->peers();
  const auto has = [this](const auto& each) {
    return each.has.covers(store_->records().applied());
  };
  const auto lacks_own = [this, own = store_->origin()](const auto& each) {
    return each.heard && each.has[own] < store_->records().applied()[own];
  };
  // Leaderless: an owner that lacks some of these entries would execute their requests again.
  const bool given = group_.strict && !mutant(bug::stops_before_all_have)
                         ? std::ranges::none_of(peers, lacks_own)
                         : std::ranges::any_of(peers, has);
  const bool heard = std::ranges::any_of(peers, [](const auto& each) { return each.heard; });
  if (now() - since_ >= drain_max || (store_->log().idle() && (given || !heard))) quit();
}

}  // namespace us::multi_writer
