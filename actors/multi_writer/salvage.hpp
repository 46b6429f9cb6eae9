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

#include "actors/multi_writer/exchange.hpp"

#include <deque>
#include <functional>
#include <string>
#include <vector>

namespace us::multi_writer {

class salvage {
 public:
  using noted = std::function<void(bool done)>;
  struct callbacks {
    std::function<void(const crdt::conflict&)> conflict;
    std::function<void(const crdt::entry&)> lost;
    /// A file was read: puts what was lost into the loss journal, then says whether it is there.
    std::function<void(noted then)> note;
  };
  salvage(node_actor& self, const group& of, store& own, const exchange& others, callbacks calls)
      : self_(self), group_(of), store_(own), others_(others), calls_(std::move(calls)) {}

  void tick();

 private:
  enum class phase : unsigned char { unread, reading, waiting, over };

  bool all_are_here() const;
  void read(std::size_t file);
  void resume(std::size_t file);
  void take(const entry_bytes& bundle);
  void end(bool any);

  node_actor& self_;
  const group& group_;
  store& store_;
  const exchange& others_;
  callbacks calls_;
  phase phase_ = phase::unread;
  bool last_ = false;  ///< what cannot be applied now never can be
  std::deque<entry_bytes> found_;
  std::size_t returned_ = 0;  ///< entries
  std::size_t left_ = 0;      ///< of the present reading: those that cannot be applied
  time_point again_at_{};     ///< not before then
};

}  // namespace us::multi_writer
