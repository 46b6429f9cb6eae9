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

#include <understudy/actor.hpp>

#include "actors/multi_writer/store.hpp"

#include <vector>

#include "messages/leader_leader.capnp.h"

namespace understudy::multi_writer {

class snapshot_transfer {
 public:
  /// `run`: another one each time that a seat is opened.
  snapshot_transfer(node_actor& self, const group& replica_group, store& local_store,
                    std::uint64_t incarnation)
      : self_(self), group_(replica_group), store_(local_store), incarnation_(incarnation) {}

  void handle_request(message::RecordsSnapshotRequest::Reader request, const sender& to);

  /// That replica offers what this one lacks. To be called at every beat while somebody does.
  void fetch(node_id from);
  /// True: the last part has come, see parts().
  bool handle_chunk(message::RecordsSnapshotChunk::Reader chunk, const sender& from);
  /// All that was given; it is forgotten here.
  std::vector<entry_bytes> release_chunks() { return std::exchange(chunks_, {}); }
  std::size_t bytes() const { return bytes_; }

 private:
  struct cursor {
    std::uint32_t slot = 0;
    log_index next;
    log_index end;
    std::uint64_t install_count = 0;
    std::uint64_t incarnation = 0;
  };
  static cursor read(message::RecordsSnapshotCursor::Reader from);
  static void fill(message::RecordsSnapshotCursor::Builder to, const cursor& from);
  void send_log_entries(const cursor& from, std::uint64_t request_id, const sender& to);
  void send_chunk(const sender& to, std::uint64_t request_id,
                  const std::vector<std::string>& chunks, const cursor& next, bool is_first);
  void request_chunk();

  node_actor& self_;
  const group& group_;
  store& store_;
  std::uint64_t incarnation_;

  // -- being fetched
  node_id source_;  ///< 0: nothing is
  std::uint64_t request_id_ = 0;
  cursor cursor_;
  time_point requested_at_{};
  time_point last_contact_{};
  std::vector<entry_bytes> chunks_;
  std::size_t bytes_ = 0;
};

}  // namespace understudy::multi_writer
