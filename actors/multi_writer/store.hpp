#pragma once
/// What one replica has: the records in memory, made of all entries that were applied here, its own
/// and others', and the log in which these lie in the order of their application.
///
/// Owned by one seat. What a turn's requests change is applied at once, one entry for each, and
/// goes into the log as one bundle at the turn's end. What came from others is logged as it came.
/// So whatever an entry builds on lies before it in the same log, and one sync serves both.
/// A log that has grown gets a copy of all records, piece by piece, while writing goes on; then it
/// forgets what is before the copy. Who lacks what was forgotten gets the records from here in the
/// same pieces, and takes all of them at once or none.
/// Invariants: the log's entries and copies give the records; this replica's own origin is drawn by
/// chance at the first write after an opening, so that no number is ever used for two entries,
/// whatever the disk has forgotten.
/// Errors: a log that fails, or that reads wrongly twice at one place, is reported to the owner,
/// who ends; a full one refuses nothing here: who sees full() writes no more.

#include "actors/multi_writer/group.hpp"
#include "actors/multi_writer/known_requests.hpp"
#include "actors/multi_writer/log_contents.hpp"
#include "runtime/loss/loss_journal.hpp"
#include "runtime/node/context.hpp"
#include "runtime/versions/records.hpp"
#include "runtime/versions/request_view.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace us::multi_writer {

class store {
 public:
  /// Blocking: for a job. `node`: the name of this one. Errors: corrupted: the log is damaged, as
  /// two readings agree; newer_format; what the disk reports.
  static result<std::unique_ptr<store>> open(const ports& with, const std::string& node,
                                             const group& of);
  /// The same with an empty log, as of a new directory. The damaged one is kept beside it.
  static result<std::unique_ptr<store>> open_empty(const ports& with, const std::string& node,
                                                  const group& of);

  struct callbacks {
    std::function<void()> durable;  ///< on_disk() has grown
    std::function<void(const failure&)> failed;
  };
  void attach(caf::actor owner, callbacks calls);

  /// False: the directory was new, and this replica has not been told yet that it may begin.
  bool begun() const { return !log_->vote().candidate.none(); }
  /// Notes it on the disk; `then`: it is there.
  void begin(node_id self, std::function<void()> then);
  /// The disk lacks what it once had: from now on its directory counts as new.
  void begin_again();
  /// That is on its way to the disk. Others are not told before it is there: they forget then what
  /// this disk once had, and after a crash it might count as it is.
  bool begins_again() const { return begins_again_; }
  /// The log's files are copies of those that were written: it may be one of an earlier time.
  bool copied() const { return copied_; }

  // -- what is here
  const crdt::record_store& records() const { return records_; }
  const log_contents& contents() const { return contents_; }
  /// The records of which the log has writes that had not seen each other, and of which nobody has
  /// noted yet which are lost; asked for once.
  std::set<std::string> take_contested() { return std::exchange(contested_, {}); }
  /// Of conflicts among these writes, all losses were noted by a former run.
  const crdt::version_vector& decided() const { return decided_; }
  /// Of requests whose effect is gone.
  loss_journal& losses() { return *losses_; }
  known_requests& requests() { return requests_; }
  const known_requests& requests() const { return requests_; }
  /// Leaderless: the requests whose entries were applied since this was asked last.
  std::vector<known_requests::request_id> take_executed() { return std::exchange(executed_, {}); }
  /// What was asked before now may have been executed by a former seat, and its entry is not here.
  void forget_requests(std::int64_t now_ms) { requests_.forget_until(clock_.next(now_ms)); }
  const change_log& log() const { return *log_; }
  change_log& log() { return *log_; }
  /// A majority has the log up to here: the log remembers it, a little behind.
  void on_majority(log_index until) { on_majority_ = until; }
  /// What has been applied and would survive the end of the process.
  const crdt::version_vector& on_disk() const { return on_disk_; }
  /// Of this node's entries that were in the log when it was opened.
  struct own_tail {
    log_index last;         ///< the newest; none: there is none
    log_index told_before;  ///< clients may have been told of those up to here
  };
  const own_tail& tail() const { return tail_; }
  /// Where in the log the present turn's entries will be.
  log_index next_index() const { return log_->last_index().next(); }
  /// Where the newest change is, or will be.
  log_index latest() const { return batch_ ? next_index() : log_->last_index(); }
  /// As change_log::read(). Entries that are damaged on the disk end the store: opened anew, it is
  /// found out how much is.
  void read(log_index first, std::size_t bytes_max,
            std::function<void(result<std::vector<log_entry>>)> then);
  /// Adds what is to be had first by whoever is to see what was made by the log up to there.
  void add_made_at(log_index place, crdt::version_vector& to) const;
  /// The record is as it is since this place of the log, or since an earlier one.
  log_index changed_at(std::string_view key) const { return changed_at_[cell_of(key)]; }

  /// As change_log::has_room(), beside the present turn.
  bool has_room(std::size_t bytes) const {
    return log_->has_room(bytes + (batch_ ? batch_->size() : 0));
  }

  // -- own entries
  /// Applies an entry of what a request has changed; it joins the turn's bundle.
  /// `notes`: of the request; null: it is no client's.
  crdt::dot write(const crdt::request_view& what, const request_notes* notes);
  /// Appends the turn's bundle to the log; true: there was one.
  bool flush_batch();
  /// The next entry is stamped later than that.
  void heard(crdt::hlc_timestamp of) { clock_.observe(of); }
  crdt::hlc_timestamp latest_stamp() const { return clock_.last(); }
  /// This replica's present one; none before its first write.
  crdt::origin_id origin() const { return origin_; }
  /// Every replica has this much on its disk.
  void have_all(const crdt::version_vector& everywhere) { records_.set_stable_vector(everywhere); }
  /// Somebody has entries of it that were never made here: the next write draws another.
  void doubt_origin();

  // -- others' entries
  struct taken {
    bool applied = false;   ///< some of it was new
    std::string wrong;      ///< why it ends there; empty: it does not
    crdt::dot early{};  ///< this one and those after it build on what is not here yet
  };
  /// A bundle as it came from a peer. The turn ends before: its handlers have not seen this.
  taken take(entry_bytes bundle, std::vector<crdt::conflict>& conflicts);

  // -- all records, for the log here and for others
  /// Whether it is time to copy them into the log, so that this can forget what is before.
  bool copy_due() const;
  bool copying() const { return !copy_.first.none() && copy_.last.none(); }
  /// Appends the next piece of the copy; its bytes. The log forgets once the last piece is synced.
  std::size_t copy_some();
  /// A full disk gets space as soon as the log forgets what is before a copy, if that fits into
  /// what is left. Looks once for all that was written since.
  void copy_if_small();
  /// Appends a piece for another replica to `to`, from that slot on; the slot to go on with, 0:
  /// none.
  std::uint32_t copy_for_other(std::uint32_t slot, std::string& to);
  /// Somebody is being given the records, and needs the log from there on: it is not forgotten for
  /// the next seconds, unless the disk is full.
  void keep(log_index from);
  /// Merges all parts that another replica has given. Errors: corrupted, newer_format: nothing has
  /// changed. What turns out to be wrong later ends the store: the disk has the records as they
  /// were.
  status take_records(const std::vector<entry_bytes>& chunks);
  /// Whether what was taken so is on the disk: only then do others hear that it is here.
  bool records_on_disk() const { return taken_at_.empty(); }
  /// Where in the log the last ones that were taken so end.
  log_index taken_until() const { return taken_until_; }
  /// How often that happened here: the log alone does not tell what came by it.
  std::uint64_t records_taken() const { return records_taken_; }

 private:
  static constexpr std::size_t cells = 1024;

  store(std::string node, const group& of)
      : node_(std::move(node)), limits_(of.limits), logs_replies_(of.strict) {}
  static result<std::unique_ptr<store>> look(const ports& with, const std::string& node,
                                             const group& of);
  static std::size_t cell_of(std::string_view key) {
    return state::slot_of(key) / (state::slots / cells);
  }
  /// What the first reading of the log leaves to a second one.
  struct restored {
    log_index again;                                    ///< where that begins; none: it is needless
    std::vector<std::pair<log_index, log_index>> sets;  ///< of received parts that count

    bool takes(log_index index) const {
      return std::ranges::any_of(
          sets, [index](const auto& set) { return set.first <= index && index < set.second; });
    }
  };
  struct read_bundle {
    bundle_range range;
    bool early = false;       ///< some of it builds on what is not here yet
    bool own = false;         ///< this node made it,
    bool told_alone = false;  ///< and its clients may have been told before others had it
  };
  status restore();
  status restore_one(const log_entry& each, restored& found);
  status merge_received(log_index begin, log_index end);
  status merge_chunks(const std::vector<entry_bytes>& chunks);
  status merge_chunk(std::string_view chunk);
  void contest(std::vector<crdt::conflict> met);
  using entries = std::span<const crdt::entry>;
  /// False: enough. `all`: with the first entry of a short bundle, all of its entries; else empty.
  using entry_function = std::function<result<bool>(const crdt::entry&, entries all)>;
  status each_entry(std::string_view bundle, const entry_function& f);
  result<read_bundle> apply_bundle(std::string_view bundle);
  void begin_entry(std::int64_t now_ms);
  void write_entry(const request_notes* notes);
  void came_whole();
  void took(const crdt::entry& theirs, log_index place);
  void note(const crdt::entry& applied, const request_notes* of, log_index place);
  void append(entry_bytes record, const bundle_range& range = {});
  void wrote(log_index durable);
  void forget_copied();

  std::string node_;
  multi_writer::limits limits_;
  ports with_;
  std::unique_ptr<change_log> log_;
  std::unique_ptr<loss_journal> losses_;
  std::set<std::string> contested_;
  crdt::version_vector decided_;
  known_requests requests_;
  std::vector<known_requests::request_id> executed_;
  bool logs_replies_;  ///< entries do, of all requests
  own_tail tail_;
  bool copied_ = false;
  bool begins_again_ = false;
  log_index on_majority_;
  crdt::record_store records_;
  crdt::hybrid_clock clock_;
  log_contents contents_;
  crdt::version_vector on_disk_;
  log_index on_disk_until_;
  callbacks calls_;

  crdt::origin_id origin_;
  // Their memory is used again.
  crdt::entry entry_;              ///< that is being made
  std::vector<crdt::entry> read_;  ///< of a bundle
  std::vector<std::uint64_t> hashes_;  ///< of the keys that these change
  std::shared_ptr<std::string> batch_;
  std::size_t batch_reserve_bytes_ = 0;  ///< of the next one, as it seems
  std::optional<crdt::entry_batch_writer> writer_;
  bundle_range batch_range_;
  /// By a part of the keys each: where the newest change of any of them lies in the log.
  std::array<log_index, cells> changed_at_{};
  log_index whole_until_;  ///< what came by then came as a whole: read from the log, or taken
  crdt::version_vector whole_;

  struct copy {
    std::uint32_t slot = 0;  ///< to go on with; 0: none is being made
    log_index first;         ///< of its pieces
    log_index last;          ///< of one that is whole
    std::size_t bytes = 0;
  };
  copy copy_;
  std::uint64_t bytes_since_copy_ = 0;  ///< of entries in the log
  log_index tried_at_;                  ///< by copy_if_small()
  log_index copied_before_;             ///< what is before it is needless here
  log_index kept_from_;                 ///< others need it until then; none: nobody does
  time_point kept_until_{};
  log_index damaged_at_;  ///< what lies there was read wrongly once
  std::uint64_t records_taken_ = 0;
  log_index taken_until_;
  std::map<log_index, crdt::version_vector> taken_at_;  ///< not on the disk yet
};

}  // namespace us::multi_writer
