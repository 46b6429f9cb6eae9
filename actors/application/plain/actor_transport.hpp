#pragma once
/// Carries the calls and watches of an understudy::caller that lives inside an actor. Calls to
/// entities and services go to the node's gateways, calls to plain actors go to the node's actor
/// proxy, and watches go to the node's watch hub. Callbacks run in the host's context.

#include "actors/application/calls/inbox.hpp"
#include "actors/application/plain/port_calls.hpp"
#include "runtime/core/calls/call_transport.hpp"

#include <memory>
#include <set>
#include <vector>

namespace understudy {

class gateway_client;
class pending_call;
class subscription;
struct held_watches;

std::size_t body_bytes_of(const detail::call_request& request);

class actor_transport final : public detail::call_transport {
 public:
  /// `host` must own this object, and must run tasks. Calls keep their order only if `host` is one
  /// caller, and not the agent of many. A host that takes requests passes its `inbox`.
  explicit actor_transport(node_actor& host, bool keeps_order = true,
                           std::shared_ptr<actor_inbox> inbox = {});
  /// Ends the watches, and closes the inbox.
  ~actor_transport() override;

  std::shared_ptr<detail::call_state> start_call(detail::call_request request) override;
  void start_watch(std::shared_ptr<detail::watch_state> watch) override;
  detail::monitor_token start_monitor(detail::monitor_request request) override;

  /// Like start_call(), but passes the outcome to `callback`, in the host's context.
  void submit(detail::call_request&& request, outcome_handler callback);
  /// Like start_watch(), but passes the results of `read` to `watcher`.
  void subscribe(detail::call_request read, std::shared_ptr<subscription> watcher);
  /// While `is_held` is true, the watches of start_watch() deliver nothing. Afterwards, each
  /// continues with its newest value, or with the next page of its stream.
  void hold_watches(bool is_held);
  /// Counts each further call against `address` at `port`, until it ends or its entity keeps it
  /// open. The call also counts after the host has ended.
  void count_calls_in(std::shared_ptr<detail::port_calls> port, std::string address);
  /// Refuses further calls on behalf of the cluster's users, except for `own_user`. For a host
  /// whose names come from outside. A plain actor, in contrast, passes on callers that a node has
  /// checked.
  void reserve_names_of_users(std::string own_user = {}) { own_user_ = std::move(own_user); }
  /// Sends the queued calls now, for a host that may run no further task. Returns the number of
  /// calls that were not sent, and whose callbacks have not learned that.
  std::size_t send_or_drop_queued();

 private:
  using ticket = detail::port_calls::ticket;
  struct known_receiver;

  [[gnu::always_inline]] inline void submit(detail::call_request&& request,
                                            std::shared_ptr<pending_call>&& call);
  [[gnu::cold]] void reject_later(std::uint64_t sequence, std::shared_ptr<pending_call>&& call,
                                  const ticket& room, message::Reason reason, const char* text);
  /// Throws `forbidden` if `options` name an end user who could pass for a user.
  void check_end_user(const submit_options& options) const;
  /// These functions take `call`, unless they throw `rejected`.
  [[gnu::always_inline]] inline void route(detail::call_request& request,
                                           std::shared_ptr<pending_call>& call, const ticket& room);
  [[gnu::always_inline]] inline void route_to_actor(detail::call_request& request,
                                                    known_receiver& to,
                                                    std::shared_ptr<pending_call>& call,
                                                    const ticket& room);
  void route_to_service(detail::call_request& request, const known_receiver* to,
                        std::shared_ptr<pending_call>& answer, const ticket& room);
  void wait_for_proxy(detail::call_request& request, const known_receiver& to,
                      std::shared_ptr<pending_call>& call, std::string_view at);
  /// Throws `rejected` if the class is unknown or the key is invalid.
  [[gnu::always_inline]] inline known_receiver& locate(const detail::call_address& to);
  known_receiver& add_receiver(const char* class_id);
  /// Returns the value that `request` shares with the calls among which it keeps its order, or 0.
  std::uint64_t sequence_of(const detail::call_request& request);
  bool is_any_instance(const detail::call_address& to);

  node_actor& host_;
  std::shared_ptr<actor_inbox> inbox_;
  std::vector<known_receiver> receivers_;     ///< The classes that the host has addressed so far.
  std::uint64_t order_;                       ///< See execute_request::order.
  std::shared_ptr<detail::port_calls> port_;  ///< Null unless the host serves a connection.
  std::string address_;
  std::optional<std::string> own_user_;  ///< Set by reserve_names_of_users().
  std::unique_ptr<gateway_client> gateways_;
  /// The subscriptions hold weak references, and close when this object is destroyed.
  std::shared_ptr<held_watches> watches_;
  std::multiset<std::uint64_t>
      failed_sequences_;  ///< Of the invalid calls that have no outcome yet.
};

}  // namespace understudy
