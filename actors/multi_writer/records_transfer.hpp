#pragma once
/// All records from one replica to another that lacks what nobody's log has any more: a new one, or
/// one that was away for longer than logs reach back.
///
/// Part of a seat's actor. Who lacks something asks for one part after another; the giver keeps
/// nothing of it, so each may end at any time. Parts are pieces of the records, made while writing
/// goes on, then the entries that were written meanwhile: only all of them together are the records
/// of one moment. So they are kept in memory until the last has come, and then merged at once.
/// Otherwise a giver that ends half way would leave records here that nobody can complete. Time: a
/// question is asked again after some beats, and given up with a replica that is silent. The
/// receiver needs memory for the records once more.

#include "actors/multi_writer/store.hpp"
#include "runtime/node/node_actor.hpp"

#include <vector>

#include "messages/leader_leader.capnp.h"

namespace us::multi_writer {

class records_transfer {
 public:
  /// `run`: another one each time that a seat is opened.
  records_transfer(node_actor& self, const group& of, store& own, std::uint64_t run)
      : self_(self), group_(of), store_(own), run_(run) {}

  void give(message::RecordsWanted::Reader wanted, const sender& to);

  /// That replica offers what this one lacks. To be called at every beat while somebody does.
  void fetch(node_id from);
  /// True: the last part has come, see parts().
  bool take(message::RecordsSnapshotChunk::Reader chunk, const sender& from);
  /// All that was given; it is forgotten here.
  std::vector<entry_bytes> release_chunks() { return std::exchange(chunks_, {}); }
  std::size_t bytes() const { return bytes_; }

 private:
  struct place {
    std::uint32_t slot = 0;
    log_index next;
    log_index end;
    std::uint64_t taken = 0;
    std::uint64_t run = 0;
  };
  static place read(message::RecordsPlace::Reader from);
  static void fill(message::RecordsPlace::Builder to, const place& from);
  void give_entries(const place& from, std::uint64_t number, const sender& to);
  void send_chunk(const sender& to, std::uint64_t number, const std::vector<std::string>& chunks,
              const place& next, bool is_first);
  void ask();

  node_actor& self_;
  const group& group_;
  store& store_;
  std::uint64_t run_;

  // -- being fetched
  node_id from_;  ///< 0: nothing is
  std::uint64_t number_ = 0;
  place next_;
  time_point asked_{};
  time_point heard_{};
  std::vector<entry_bytes> chunks_;
  std::size_t bytes_ = 0;
};

}  // namespace us::multi_writer
