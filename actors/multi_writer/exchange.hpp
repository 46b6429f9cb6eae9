#pragma once
/// How replicas get each other's entries: each says again and again what it has on its disk, and
/// gives every other one what that lacks.
///
/// Part of a seat's actor. To each peer go this replica's own entries, as soon as they are made, or
/// a few milliseconds later when there are many and no client waits for the peers to have them;
/// and those of others that the peer does not get from where they were made, because that is down
/// or cut off: they are passed on after some beats. Both are read from the log in its order, with a
/// bound on the bytes that the peer has not confirmed; what it does not confirm in time is sent
/// again. A peer takes an entry when it has all that the entry had seen, so any order is right, and
/// twice does no harm. Time: beats of timing.leader_beat; of rest() while all replicas are there
/// and have the same, and nobody has asked for anything for 50 beats. Errors: a peer whose disk is
/// full gets only what frees some; one that lacks what this log has forgotten is offered the
/// records.
///
/// Leaderless: each frame and each sync costs a replica the same, however little is in it. So only
/// as many peers as make a majority with this replica get questions and entries at once. The others
/// get them 4 ms later; while writes go on and are acknowledged, the entries of 20 ms together. A
/// peer that gets them later and yet is ahead takes the place of a slower one.

#include "actors/multi_writer/leases.hpp"
#include "actors/multi_writer/store.hpp"
#include "runtime/node/node_actor.hpp"

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "messages/leader_leader.capnp.h"

namespace us::multi_writer {

class exchange {
 public:
  struct callbacks {
    std::function<void(const crdt::conflict&)> conflict;
    /// Somebody has more, or more of what is here, than before.
    std::function<void()> heard;
  };

  exchange(node_actor& self, const group& of, store& own, callbacks calls);

  // -- what the seat passes on
  void tick();
  /// Nothing is new, and all others know that the next beat comes after rest().
  bool is_quiescent() const;
  duration quiescent_interval() const;
  /// Somebody wants something: no rest for a while.
  void unquiesce() { moved_ = heartbeat_; }
  void hear(message::ReplicaHas::Reader has, const sender& from);
  /// `f`: EntryBundles.
  void take(const frame& f, const sender& from);
  /// More is on this replica's disk.
  void durable();
  /// That one lives no more: nobody waits for it until it is heard again.
  void lost(node_id node);
  /// That one may be dead: nobody waits for its word until it is heard again.
  void doubt(node_id node);
  /// It takes requests, as it has said, and will say what it has: that is waited for.
  void expect(node_id node);
  /// It lacks something that is on the disk of a replica that takes requests.
  bool behind() const;
  /// Own entries were appended. `wanted`: clients wait until so many disks have them; async: for no
  /// peer's.
  void send_new(acknowledgement wanted);

  // -- what it knows of the others
  struct peer_view {
    node_id node;
    bool heard = false;           ///< of late
    duration lag{};               ///< since when it lacks something of what is here; 0: it does not
    const crdt::version_vector& has;  ///< on its disk
  };
  std::vector<peer_view> peers() const;
  /// On how many disks that is, for a majority; `here`: also on this one.
  std::size_t holders(const crdt::dot& entry, bool here) const;
  /// Whether this disk counts for it (leases.hpp).
  bool counts_here(const crdt::dot& entry) const;
  /// Of those that were heard of late, how many have not.
  std::size_t awaited(const crdt::dot& entry) const;
  /// Asks them what they have; the question's number. See answered(). `every`: asks all at once,
  /// and not only a majority, from which it wants leases, too.
  std::uint64_t ask(bool every);
  /// The leases of so many run: this replica has all that is acknowledged, and need not ask.
  std::size_t leases() const;
  /// They will end soon.
  bool leases_due() const { return leases_.due(self_.now()); }
  /// The same, so that age() becomes as low as the way to them allows.
  void refresh();
  /// How many have answered it or a later one while they took requests, and all that they had then
  /// is here. Those that may lack what they once had do not count.
  std::size_t reply_count(std::uint64_t question) const;
  /// Whether all that were heard of late have, and all that they had then is here, but for what
  /// they may take back.
  bool all_replied(std::uint64_t question) const;
  /// Something that was executed here is not yet on as many disks as clients wait for.
  bool writing();
  /// A client waits until others have what is here: they get it at once, whoever made it.
  void pass_on_now();
  /// What each of them has applied; nullopt while one is not heard, has not heard this replica, or
  /// takes no requests.
  std::optional<std::vector<crdt::version_vector>> all_have() const;
  /// One of them has heard of more that this replica's disk once had.
  bool doubted() const;
  /// So many know what is on this replica's disk that they would have noticed.
  bool judged() const;
  /// Whether this replica takes requests: the others count its answers only then.
  void serve(bool now);
  /// All that any of them had when it was heard again after a silence, or for the first time.
  crdt::version_vector had_apart() const;
  /// How many were heard of late.
  std::size_t heard() const;
  /// How many of these take requests, and so can answer a question.
  std::size_t serving() const;
  /// No majority could write down what is executed here.
  bool too_many_full() const { return too_many(&peer::full); }
  /// Nor even that it takes records away.
  bool too_many_without_reserve() const { return too_many(&peer::no_reserve); }
  /// The log goes to full disks, too, up to this entry, which only takes records away.
  void let_through(log_index last) { let_through_ = last; }
  /// Leaderless: gives others what was in the log at its opening. Not before it is sure that all of
  /// it stays.
  void give();
  /// Whether the end of the log is settled: what is written behind it stays.
  bool gives() const { return gives_; }
  /// The log is on the disks of a majority up to here, this one's included.
  log_index on_majority();
  /// Everything that any replica had taken until so long ago is here; nullopt: not known.
  std::optional<duration> age() const;
  /// Whether this replica has all that those which it hears had when it heard them first: `every`:
  /// all peers were heard.
  struct standing {
    bool caught_up = false;
    bool every = false;       ///< peer was heard
    std::size_t begun = 0;    ///< of them have data
    std::size_t know_us = 0;  ///< of them have heard what is on this replica's disk
    std::size_t serve = 0;    ///< of them take requests now
    bool current = true;      ///< caught up with those that are heard now
  };
  standing judge() const;
  /// Those of which this is not known, as they have never said all that they have.
  std::vector<node_id> unmet() const;
  /// What every replica has on its disk, while all that they had by then is here too; nullopt: that
  /// is not known.
  std::optional<crdt::version_vector> everywhere() const;
  /// The same as it was known last.
  const crdt::version_vector& common() const { return common_; }
  /// Whether this node's name is the first of all replicas that hear each other: it does for all
  /// what one is to do.
  bool first_of_heard() const;
  /// A replica to get all records from: this replica lacks what that one's log has forgotten.
  std::optional<node_id> offering() const;
  /// They were made before the others could know what is here now.
  void forget_offers();
  /// Of this replica: another number each time that it is opened.
  std::uint64_t run() const { return run_; }

 private:
  /// Entries on their way to a peer, in the order of the log.
  struct flow {
    log_index next{1};
    struct bundle {
      log_index index;
      std::size_t bytes = 0;
      std::uint64_t heartbeat = 0;  ///< the last one before it: who has heard a later one has got this
    };
    std::deque<bundle> sent;  ///< not confirmed
    std::size_t bytes = 0;
    time_point moved{};    ///< something was confirmed, or the first may still be on its way
    time_point sent_at{};  ///< the newest frame
    unsigned tries = 0;    ///< since something was confirmed
    bool reading = false;
    void again(log_index from);
  };
  struct peer {
    node_id id;
    std::uint64_t run = 0;
    std::uint64_t heartbeat = 0;       ///< its newest
    std::uint64_t confirmed = 0;  ///< the newest beat of this replica that it has heard
    time_point heard{};
    time_point complete{};   ///< all that it had then is here
    time_point has_until{};  ///< it has all that was here then
    bool known = false;      ///< `has` is all that it has
    time_point known_since{};
    bool begun = false;
    bool serves = false;
    bool stays = false;         ///< what it has: it takes nothing back any more
    bool may_have_cut = false;  ///< the end of its log, when it was opened anew
    bool full = false;
    bool no_reserve = false;  ///< not even for what frees some
    bool quiescent = false;
    bool asks = false;           ///< to be told that its newest has come
    bool doubted = false;        ///< it may be dead
    time_point expected{};       ///< it has said elsewhere that it takes requests
    time_point told{};           ///< anything
    crdt::origin_id origin;  ///< of the entries that it makes now
    bool went_back = false;      ///< its disk lacks some of what it had in a former run
    bool doubts = false;         ///< it says the same of this replica's
    time_point offers_since{};   ///< its records; the clock's epoch: it does not
    crdt::version_vector has;
    crdt::version_vector had;                       ///< in its former runs
    crdt::version_vector received;                  ///< applied there, and not on its disk yet
    std::optional<crdt::version_vector> had_first;  ///< when it was heard first
    crdt::version_vector had_apart;                 ///< when it was heard after a silence
    std::uint64_t question = 0;                 ///< its newest
    /// Of this replica's questions, the newest
    std::uint64_t echoed = 0;    ///< that it has heard,
    std::uint64_t replied = 0;   ///< that it has answered,
    std::uint64_t completed_round = 0;  ///< and all that it had then is here,
    std::uint64_t served = 0;    ///< and it took requests then.
    time_point leased_until{};   ///< its newest lease for this replica
    std::uint64_t number = 0;    ///< of its newest message
    bool granted = false;        ///< it gets a lease with the answer to its question
    crdt::version_vector counted;    ///< leaderless: of `has`, what counts for a majority
    bool uncounted = false;      ///< it was told what does not count for it yet
    struct round_reply {
      std::uint64_t question = 0;
      bool served = false;
      time_point leased_until{};
      crdt::version_vector had;  ///< on its disk or not
    };
    std::deque<round_reply> pending_replies;  ///< of which something is not here yet
    bool first = false;          ///< leaderless: it gets questions and entries at once
    log_index wanted;            ///< it waits for the log up to here
    /// When it had more of an origin than before: it gets those entries from elsewhere.
    std::map<crdt::origin_id, time_point> supplied;
    flow own;
    flow passed_on;
  };
  /// What a peer has done for this replica's clients.
  struct progress {
    std::uint64_t question = 0;  ///< the newest that it has heard
    std::uint64_t entry = 0;     ///< the newest of this replica's own that is on its disk
  };
  /// How far this replica's own work had got at some moment.
  struct under_way {
    std::uint64_t question = 0;
    log_index newest;
    log_index on_majority;
  };
  enum class wish : unsigned char { skip, send, wait };

  bool too_many(bool peer::*are) const;
  bool calm() const;
  peer* find(node_id node);
  bool lately(time_point when) const;
  bool hears(const peer& from) const;
  void say();
  bool has_news_for(const peer& to) const;
  void tell_all();
  void tell(peer& to);
  void on_peer_restarted(peer& with, std::uint64_t run);
  void learn(peer& of, const crdt::version_vector& more);
  void look_at_disk(peer& of, message::ReplicaHas::Reader has);
  void forget_taken_back(peer& by);
  void handle_round_fields(peer& from, message::ReplicaHas::Reader has);
  void settle(peer& of);
  void heed_lease(peer& of, message::ReplicaHas::Reader has);
  bool grants(const peer& to, message::ReplicaHas::Reader has);
  bool holder_has(const crdt::dot& entry) const;
  bool counts_for(const peer& who) const;
  const crdt::version_vector& counted(const peer& of) const;
  void count_again_later();
  bool misses(const peer& giver) const;
  bool made_by_peer(crdt::origin_id origin) const;
  void confirm(const peer& by, flow& of);
  void repeat(const peer& to, flow& f);
  bool needs_records(const peer& who) const;
  bool offers_records(const peer& to) const;
  wish wants(const peer& to, const flow& f, log_index index) const;
  log_index end_of(const peer& to, const flow& f) const;
  void pump(peer& to, flow& f, bool waits = false);
  bool send(peer& to, flow& f, const std::vector<log_entry>& some, bool waits);
  bool served_later(const peer& to) const;
  void give_own(peer& to, bool waits = false);
  void count_frame();
  void serve_others_later();
  void serve_others(const under_way& before);
  progress progress_of(const peer& of) const;
  void compare_speed(peer& later, const progress& before);
  bool has_room_for(message::EntryBundles::Reader entries) const;
  void take(entry_bytes bundle);
  void retry_early();
  void forget_early();
  duration heartbeats(int count) const { return count * duration{self_.node().timing.leader_heartbeat}; }

  node_actor& self_;
  const group& group_;
  store& store_;
  callbacks calls_;
  std::vector<peer> peers_;
  std::uint64_t run_;
  time_point opened_;
  std::uint64_t heartbeat_ = 0;
  std::uint64_t changed_ = 0;  ///< the first beat that told what is told now
  std::uint64_t moved_ = 0;    ///< the last beat at which something was new here
  bool quiescent_ = false;       ///< as the others are told
  time_point woke_{};          ///< when it rested last
  std::uint64_t question_ = 0;
  std::uint64_t number_ = 0;  ///< of the newest message
  multi_writer::leases leases_;
  bool counts_later_ = false;   ///< others, or clients, wait for the end of a lease
  log_index newest_own_;        ///< of this replica's entries
  bool others_wanted_ = false;  ///< clients wait for other disks than this one to have it
  bool others_wait_ = false;    ///< peers will be served that are not among the first
  unsigned gave_ = 0;           ///< how many turns had own entries since gave_since_
  time_point gave_since_{};
  bool serves_ = false;
  bool gives_;
  log_index on_majority_;
  log_index let_through_;
  struct said {
    std::uint64_t heartbeat;
    time_point at;
    crdt::version_vector vector;
    log_index end;  ///< of the log
    bool full;
  };
  crdt::version_vector common_;
  std::deque<said> said_;                             ///< at the last beats
  std::vector<std::pair<node_id, log_index>> asked_;  ///< who waits until the log is on the disk
  /// By origin and number: came before what they build on.
  std::map<crdt::origin_id, std::map<std::uint64_t, entry_bytes>> early_;
  std::size_t early_bytes_ = 0;
  std::vector<crdt::conflict> conflicts_;
  std::string rejection_reason_;  ///< why the last entries that were no good were
};

}  // namespace us::multi_writer
