#pragma once
/// Gives back what only a damaged log had. Such a log is set aside as a whole, and its replica is
/// rebuilt from the others (store::open_anew()), which may lack its last writes.
///
/// Part of a seat's actor. Reads the old files on the executor, entry by entry, and applies what
/// nobody has as if another leader had sent it: the others get it from here. An entry that builds
/// on a damaged one cannot be applied. Once every leader is there and none has what it builds on,
/// its request goes into the loss journal. Then the directory is marked: it is read once. After an
/// interruption, or if the journal could not be written, it is read anew, which changes nothing
/// twice.
/// Leaderless owners apply nothing: what no majority has may have been executed again elsewhere.
/// They list the requests that were answered by this disk alone.
/// Copies of records in a damaged log are not read: of a log that had forgotten its oldest entries,
/// writes that only these copies have stay there.

#include "actors/multi_writer/anti_entropy.hpp"

#include <deque>
#include <functional>
#include <string>
#include <vector>

namespace understudy::multi_writer {

class log_salvage {
 public:
  using journal_callback = std::function<void(bool done)>;
  struct callbacks {
    std::function<void(const crdt::conflict&)> on_conflict;
    std::function<void(const crdt::entry&)> on_lost;
    /// A file was read: puts what was lost into the loss journal, then says whether it is there.
    std::function<void(journal_callback callback)> journal_losses;
  };
  log_salvage(node_actor& self, const group& replica_group, store& local_store,
              const anti_entropy& peers, callbacks handlers)
      : self_(self),
        group_(replica_group),
        store_(local_store),
        anti_entropy_(peers),
        callbacks_(std::move(handlers)) {}

  void tick();

 private:
  enum class phase : unsigned char { unread, reading, waiting, finished };

  bool has_all_peer_entries() const;
  void read_segment(std::size_t file);
  void resume(std::size_t file);
  void salvage_batch(const entry_bytes& batch);
  void finish(bool had_segments);

  node_actor& self_;
  const group& group_;
  store& store_;
  const anti_entropy& anti_entropy_;
  callbacks callbacks_;
  phase phase_ = phase::unread;
  bool final_pass_ = false;  ///< what cannot be applied now never can be
  std::deque<entry_bytes> batches_;
  std::size_t recovered_count_ = 0;    ///< entries
  std::size_t unrecovered_count_ = 0;  ///< of the present reading: those that cannot be applied
  time_point retry_at_{};              ///< not before then
};

}  // namespace understudy::multi_writer
