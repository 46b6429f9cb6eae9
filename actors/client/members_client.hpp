#pragma once
/// Submits membership changes of a Raft group and retries each change until the change is committed
/// or rejected. The client lives inside a host actor and must be used only from that actor's
/// context.
///
/// Sends ConfChangeRequest to the replica on its own node, which forwards the request to the
/// leader. Receives ConfChangeReply. Retries are safe, because the leader reports a change that is
/// already in effect as done.
///
/// Each change gets exactly one outcome:
/// - done: the change is committed.
/// - rejected: the change was certainly not applied.
/// - unknown: the timeout expired, and an attempt may have been applied or may still be applied.

#include "messages/handlers.hpp"
#include "runtime/node/context.hpp"
#include "runtime/service/partition.hpp"

#include <caf/actor.hpp>

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "messages/members.capnp.h"

namespace understudy {

/// The outcome of an administrative operation, such as a membership change.
struct change_outcome {
  enum class kind { done, rejected, unknown } status = kind::unknown;
  std::string text;  ///< A human-readable explanation.
};

class members_client : public std::enable_shared_from_this<members_client> {
 public:
  struct change_request {
    std::string service;
    partition_id partition = {};
    message::ConfChangeAction action = message::ConfChangeAction::ADD;
    std::string node;
    /// For ADD: the node's "host:port". Empty selects the address in the configuration file.
    std::string address;
    bool witness = false;  ///< For ADD: true adds the node as a witness.
  };
  using callback = std::function<void(const change_outcome&)>;

  /// Creates a client that lives inside the actor `host`. `key` is that actor's key in the node's
  /// actor registry. The actor must dispatch frames to handler() and must run `understudy::task`
  /// messages.
  static std::shared_ptr<members_client> make(node_ptr node, caf::actor host, actor_key key);

  /// Returns the handler for ConfChangeReply, which the host must add to its dispatch table.
  typed_handler handler();
  /// Submits `change`. Calls `on_done` exactly once, in the host's context.
  void submit(change_request change, std::chrono::milliseconds timeout, callback on_done);

 private:
  struct pending_change {
    change_request change;
    time_point deadline;
    callback on_done;
    /// Identifies each ConfChangeRequest that was sent for this change and has no reply yet.
    std::set<std::uint64_t> outstanding_nonces;
    std::string last_reply_text;  ///< The text of the most recent reply.
  };

  members_client(node_ptr node, caf::actor host, actor_key key)
      : node_(std::move(node)), host_(std::move(host)), key_(key) {}
  void send_attempt(std::uint64_t id);
  void handle_reply(message::ConfChangeReply::Reader reply, const sender& from);
  void finish(std::uint64_t id, change_outcome outcome);

  node_ptr node_;
  caf::actor host_;
  actor_key key_;
  std::uint64_t last_nonce_ = 0;
  std::map<std::uint64_t, pending_change> pending_;
};

}  // namespace understudy
