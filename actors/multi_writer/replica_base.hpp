#pragma once
/// What the seats of all patterns have in common of which several replicas take writes. The pattern
/// says who executes a request, when a replica may begin, and whom clients are told.
///
/// Owns the store, the exchange with the other replicas and the requests that wait for their
/// answers. Receives OpenSession, SubmitBatch, WatchLeader and StatusRequest, and from the other
/// replicas ReplicaHas and EntryBundles, RecordsWanted and RecordsPart.
/// One whose directory is new takes no requests before it has what others have, or, if nobody has
/// anything, before all are there. One whose log is damaged sets it aside once it hears another
/// replica that takes requests, and goes on as a new one. Errors: a disk that fails ends the seat;
/// its supervisor starts it anew. On user_shutdown it takes no more requests, and ends when its log
/// is on the disk and another replica has all of it (leaderless: each owner that is heard has its
/// own entries), or after drain_max.

#include "actors/multi_writer/losing.hpp"
#include "actors/multi_writer/records_transfer.hpp"
#include "actors/multi_writer/requests.hpp"
#include "actors/replica/client_messages.hpp"
#include "runtime/node/inspection.hpp"

#include <memory>
#include <optional>
#include <vector>

#include "messages/leader_follower.capnp.h"
#include "messages/members.capnp.h"
#include "messages/status.capnp.h"

namespace us::multi_writer {

class replica_base : public node_actor, private inspected {
 public:
  static constexpr duration drain_max = std::chrono::seconds{1};

  replica_base(caf::actor_config& config, node_ptr node, group of);

  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

  // -- what the pattern decides
  /// A client's SubmitBatch or OpenSession, from this node or passed on by another.
  virtual void take_request(const frame& f, const us::sender& from) = 0;
  /// Who executes the requests of this node's clients; none: nobody yet.
  virtual node_id leader() const = 0;
  /// To which nodes the clients of this one send their requests themselves; none: to this seat.
  virtual std::vector<node_id> sent_by_clients() const { return {}; }
  /// Whether this replica may begin to take requests, `waited` after its store was opened.
  virtual bool may_begin(const exchange::standing& others, duration waited) const = 0;
  /// Whether this replica does the service's upkeep, for all of them.
  virtual bool keeps_up() const = 0;
  /// More is here, or known of the others.
  virtual void heard() {}
  /// More of the log is on this replica's disk.
  virtual void disk_has_more() {}
  /// It has merged all records of another replica, and does not know which requests made them.
  virtual void took_records() {}
  /// Each leader_beat.
  virtual void beaten() {}
  /// takes_requests() is another.
  virtual void changed() {}
  /// Of frames, and of plain messages.
  virtual std::vector<typed_handler> more_frames() { return {}; }
  virtual local_handlers more_handlers() { return {}; }

  /// Why it takes no requests although it has what the others have; empty: it does.
  virtual std::string not_serving_reason() const { return {}; }
  /// Why it refuses every request now; empty: it does not.
  virtual std::string rejection_reason() const { return {}; }
  /// What has to happen before it takes requests, if it is not on its way there by itself.
  std::string waiting_reason() const;

  // -- what it decides about
  const group& of() const { return group_; }
  bool takes_requests() const { return phase_ == phase::leading; }
  /// It takes no requests from now on, as after a start.
  void step_back();
  /// Only while it takes requests.
  void execute(const frame& f, const us::sender& from, const requests::terms& how = {});
  /// The disk lacks what it once had: this replica takes no requests before it has caught up, as
  /// one whose disk was lost.
  void doubt_disk();
  /// Removes the log's entries from there on, and ends: the seat is opened anew on what is left. No
  /// effect while something is on the way to the disk.
  void cut_log(log_index first, const std::string& reason);
  exchange& others() { return *exchange_; }
  const exchange& others() const { return *exchange_; }
  const multi_writer::store& own() const { return *store_; }
  auto take_executed() { return store_->take_executed(); }
  /// That one answers no more.
  void lost(node_id node) {
    if (exchange_) exchange_->lost(node);
  }
  /// It may be dead.
  void doubt(node_id node) {
    if (exchange_) exchange_->doubt(node);
  }
  /// It takes requests.
  void expect(node_id node) {
    if (exchange_) exchange_->expect(node);
  }
  /// leader() may be another one. `unharmed`: see known_leader.
  void tell_watchers(bool unharmed = false) { watchers_.tell(leading(unharmed)); }

 private:
  known_leader leading(bool unharmed = false) const {
    return {.leader = leader(),
            .reason = waiting_reason(),
            .unharmed = unharmed,
            .replicas = sent_by_clients()};
  }

  enum class phase : unsigned char { opening, damaged, catching_up, leading, ending };

  using opening = decltype(&multi_writer::store::open);
  void open(opening how);
  void opened(result<std::unique_ptr<multi_writer::store>> store);
  void rebuild_if_possible(message::ReplicaHas::Reader has, const us::sender& from);
  void tick();
  void wake(bool asked = false);
  void begin_if_possible();
  void found(const exchange::standing& others);
  void complain();
  void begin();
  void count_as_new(const std::string& reason);
  void copy_records();
  void take_records(message::RecordsSnapshotChunk::Reader chunk, const us::sender& from);
  void schedule_flush();
  void send_ready_replies();
  void disks_have_more();
  void conflict(const crdt::conflict& met);
  void report(const us::sender& to);
  void stop();
  void may_end();

  // inspected
  replica_view view() const override;
  void check_invariants() const override;
  std::optional<std::uint64_t> entry_digest(log_index) const override { return std::nullopt; }
  std::optional<std::int64_t> entry_ms(log_index) const override { return std::nullopt; }
  std::uint64_t state_digest() const override;
  std::uint64_t record_bytes() const override;

  group group_;
  std::string name_;  ///< of the group
  phase phase_ = phase::opening;
  std::string damage_;  ///< of the log, while nobody is heard who has the records
  time_point since_{};  ///< of the phase
  std::unique_ptr<store> store_;
  std::unique_ptr<exchange> exchange_;
  std::unique_ptr<records_transfer> transfer_;
  std::unique_ptr<requests> requests_;
  std::unique_ptr<losing> losing_;
  leader_watchers watchers_{*this};
  time_point measured_{};
  std::uint64_t tick_count_ = 0;
  bool quiescent_ = false;  ///< its beats come late
  std::string waits_;   ///< why_waiting(), as people were told
  bool flush_scheduled_ = false;
  bool keeps_up_ = false;  ///< upkeep has begun
  bool bootstrapping_ = false;  ///< its directory is being told that it has begun
  bool copying_ = false;   ///< all records into the log
  bool full_ = false;      ///< its disk is, as it has said
};

}  // namespace us::multi_writer
