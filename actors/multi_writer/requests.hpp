#pragma once
/// Executes what clients ask of this replica, one request after another, and answers once that is
/// on as many disks as they want.
///
/// Part of a seat's actor. A request changes the records at once; a batch is answered when its
/// changes, and what its requests were shown, are on the disks that it wants: this one's, or a
/// majority's, or all. That orders nothing: an acknowledged write may still meet another that it
/// has not seen.
/// An id is executed once: see known_requests.hpp. A session is a random number, and nothing is
/// kept of it before its first request.

#include "actors/multi_writer/exchange.hpp"
#include "actors/multi_writer/notes.hpp"
#include "actors/replica/replies.hpp"
#include "runtime/service/execute.hpp"

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "messages/request.capnp.h"

namespace us::multi_writer {

class requests {
 public:
  struct terms {
    /// Why none of them is executed, but for those that were before.
    std::optional<rejection> instead = {};
    /// Everything is here that a majority had when they came.
    bool up_to_date = false;
    /// Another owner executes them: only those are answered of which this one has the entry.
    bool entries_only = false;
  };

  requests(node_actor& self, const group& of, store& own, exchange& others);

  void open_session(message::OpenSession::Reader request, const sender& from);
  /// `bytes`: of the message that it came in.
  void execute(message::SubmitBatch::Reader batch, std::size_t bytes, const sender& from,
               const terms& how);
  /// Runs one of the service's upkeeps; true: it has more to do now.
  bool run_periodic_task(const service::periodic_task& work);
  /// Ends the turn: what it changed is written and sent.
  void flush_batch();
  /// Sends the answers whose time has come: more is on the disks, here or elsewhere.
  void send_ready_replies();

 private:
  using request_reader = message::Request::Reader;
  struct running;
  /// Answers that wait for disks.
  struct held {
    us::address to;
    std::vector<frame> frames;
    std::size_t bytes = 0;
    acknowledgement when = acknowledgement::async;
    crdt::dot wrote{};
    log_index needs{};         ///< what they say was made by the log up to here
    bool of_majority = false;  ///< so much has to be on the disks of one
    bool counted = false;      ///< by its client, as one disk that has it
    time_point until{};        ///< its client gives up soon after
  };

  // These four fill in `reply`, and return the request's entry; none: it has none.
  crdt::dot execute_one(running& in, const request_reader& request,
                            known_requests::standing before, request_reply& reply);
  crdt::dot read_one(running& in, const request_reader& request, bool up_to_date,
                         request_reply& reply);
  crdt::dot run(running& in, const request_reader& request, bool may_write, std::uint64_t mark,
                    request_reply& reply);
  crdt::dot repeat(running& in, const known_requests::outcome& before,
                       request_reply& reply) const;

  bool logs_reply_of(const request_reader& request) const;
  /// Views of the reply, and of body_.
  request_notes notes_of(const running& in, const request_reader& request, const std::string& reply,
                         std::uint64_t mark, std::size_t bytes_max) const;
  void hold(held pending);
  bool enough_have(const held& what) const;
  std::size_t holders(const crdt::dot& wrote, log_index needs) const;
  void give_up(const held& what);
  void send(const held& what);
  std::int64_t now_ms() const;
  time_point gives_up_at(message::SubmitBatch::Reader batch, std::size_t bytes) const;

  node_actor& self_;
  const group& group_;
  store& store_;
  exchange& others_;
  std::string body_;         ///< of the request that is executed
  std::int64_t now_ms_ = 0;  ///< of the batch that is executed, or was last
  std::map<log_index, std::vector<held>> held_here_;  ///< by what has to be on this disk
  std::deque<held> held_for_others_;
  log_index on_majority_;
  std::size_t held_bytes_ = 0;
  acknowledgement batch_ack_level_ = acknowledgement::async;  ///< most that a client of it waits for
  log_index ended_;                                      ///< the log's end at the last turn's
};

}  // namespace us::multi_writer
