#pragma once
/// Reads that a replica answers from its own state: batches whose client takes answers of bounded
/// age, or of any (read_policy). What a role keeps of them, and what it does.
///
/// A batch waits until the state is known to be new enough; if it is not, the leader is asked, once
/// for all that wait. A batch ends with its answers, or refused (certainly not executed) when the
/// client's patience is over; what waits when the role ends goes to the next role.

#include "actors/leader_follower/reads/staleness_bound.hpp"
#include "actors/leader_follower/requests/uncommitted_state.hpp"
#include "actors/leader_follower/role_actor.hpp"
#include "actors/replica/replies.hpp"

#include <deque>
#include <vector>

#include "messages/leader_follower.capnp.h"
#include "messages/request.capnp.h"

namespace understudy {

/// Answers every request of a SubmitBatch as redirected (certainly not executed here); other frames
/// are dropped, their clients ask again.
void redirect(role_base& self, const frame& msg, const sender& from, node_id leader);

struct pending_reads {
  struct pending_read {
    frame batch;
    sender from;
    read_policy policy;
    time_point arrived_at;
    time_point deadline;
  };

  std::deque<pending_read> batches;
  std::uint64_t read_index_nonce = 0;  ///< of the question that is under way; 0: none is
  time_point read_index_sent_at;
  bool timer_armed = false;

  void drain(std::vector<frame>& out);
};

namespace follower_reads {

/// Takes in a SubmitBatch of this node that need not be answered by the leader. False: it is none.
/// `reads` is the role's.
bool try_enqueue(role_base* self, pending_reads& reads, const frame& batch, const sender& from);
/// Tells the client that certainly nothing of a batch was executed, and why.
void reject(role_base* self, const frame& batch, const sender& from, message::Reason reason,
            const std::string& text);
/// To be called when more is applied or another leader is known.
void serve_ready(role_base* self, pending_reads& reads);
/// The leader's answer to the question. The caller has seen to its commit.
void handle_read_index_reply(role_base* self, pending_reads& reads,
                             message::ReadIndexReply::Reader reply);

/// The answers of a batch of reads, by what is committed here, at `now_ms` by the group's time.
std::vector<frame> execute_reads(role_base* self, message::SubmitBatch::Reader batch,
                                 const sender& from, std::optional<duration> age,
                                 std::int64_t now_ms);
/// The same by what a leader has executed, for an answer that waits for `index` to be committed.
std::vector<frame> execute_reads(role_base* self, const uncommitted_state& uncommitted,
                                 message::SubmitBatch::Reader batch, const sender& from,
                                 log_index index);

}  // namespace follower_reads
}  // namespace understudy
