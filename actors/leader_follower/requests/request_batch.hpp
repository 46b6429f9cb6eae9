#pragma once
/// One turn of a leader: executes the requests that arrived together and collects what they
/// changed into one log entry (or a few, when it is much), and their answers to be sent once it is
/// committed. No actor, no I/O.

#include "actors/leader_follower/group.hpp"
#include "actors/leader_follower/replication/commit_rules.hpp"
#include "actors/leader_follower/requests/uncommitted_state.hpp"
#include "actors/replica/replies.hpp"
#include "messages/frame.hpp"
#include "messages/handlers.hpp"
#include "runtime/service/execute.hpp"

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "messages/request.capnp.h"

namespace understudy {

struct batch_limits {
  /// Bytes that may be executed before more is committed. Without any left all that is new is
  /// refused.
  std::size_t available_bytes = 64u << 20;
  std::size_t entry_bytes = 16u << 20;    ///< an entry that has so much is ended
  std::size_t request_bytes = 40u << 20;  ///< what one request may change and answer
  std::size_t reply_bytes = 128u << 20;   ///< a batch with more of them is refused the rest
  bool disk_full = false;                 ///< refuse what changes something,
  std::size_t reserve_bytes = 0;          ///< but for what only deletes, if it has no more,
  bool has_spare_reserve = false;         ///< and for what turns out to change nothing
  bool stopping = false;                  ///< handing over: redirect
  bool read_only = false;                 ///< refuse what may change something

  bool is_overloaded() const { return available_bytes == 0; }
};

class request_batch {
 public:
  request_batch(const node_context& node, const understudy::group& group,
                uncommitted_state& uncommitted)
      : node_(node), group_(group), uncommitted_(uncommitted) {}

  /// Executes a batch. `next`: the index that this turn's entry will get. `end_entry` appends what
  /// take() gives, because it is enough, and returns the next index. The answer's gate is filled
  /// but for its round.
  pending_reply execute(message::SubmitBatch::Reader submitted, const sender& from,
                        understudy::epoch epoch, log_index next_index, batch_limits limits,
                        const std::function<log_index()>& flush_entry);
  pending_reply open_session(message::OpenSession::Reader request, const sender& from,
                             understudy::epoch epoch, log_index next_index);
  /// Nothing is kept of one that was refused: it threw, or changed too much.
  periodic_task_result run_periodic_task(const service::periodic_task& periodic,
                                         log_index next_index, const batch_limits& limits);

  bool empty() const { return uncommitted_.open_entry() == nullptr; }
  std::size_t bytes() const { return bytes_; }
  /// The content of this turn, which is not empty; the next turn begins empty.
  const entry_content& seal();

 private:
  using reply_type = request_reply;

  /// What must be committed before these may be told. So a read does not wait for what others write
  /// elsewhere, which may be long when the disk is full.
  log_index required_commit_of(const std::vector<reply_type>& replies, log_index next_index) const;
  reply_type execute_one(session_id session, message::Request::Reader request, log_index next_index,
                         const batch_limits& limits, acknowledgement mode);
  /// The answer to a named request that was executed in whatever session; nullopt: it was not.
  std::optional<reply_type> find_idempotent_reply(session_id session,
                                                  message::Request::Reader request);
  void record_idempotent_reply(message::Request::Reader request, const std::string& reply,
                               log_index next_index);
  reply_type reject(session_id session, request_sequence sequence, rejection cause);
  reply_type run_handler(session_id session, message::Request::Reader request, log_index next_index,
                         const batch_limits& limits, acknowledgement mode);
  /// Which of the entry's changes they are: [first, second).
  std::pair<std::size_t, std::size_t> add_changes(std::vector<change> changes,
                                                  log_index next_index);
  std::size_t outcome_count() const;
  std::int64_t now_ms() { return uncommitted_.clock().now_ms(*node_.ports.clock, *node_.clocks); }

  const node_context& node_;
  const understudy::group& group_;
  uncommitted_state& uncommitted_;
  std::size_t bytes_ = 0;             ///< in the entry that is being made
  std::uint64_t outcomes_added_ = 0;  ///< ever
  std::uint64_t sessions_opened_ = 0;
};

}  // namespace understudy
