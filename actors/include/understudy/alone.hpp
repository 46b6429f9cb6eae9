#pragma once
/// Unit tests for one entity or one plain actor, without a cluster. Time is virtual, and every
/// other receiver is a probe. Link with `understudy::testkit`.
///
/// @code
///   understudy::alone<auction> lot{"lot-0"};
///   lot.call<Open>([](auto open) { open.setLastsMs(1000); });
///   lot.advance(1s);
///   auto pay = lot.probe(understudy::ref<account>{"ann"}).expect<Pay>();
///   pay.reject("not enough money");
///   EXPECT_EQ(lot.read().getPhase(), Phase::UNSOLD);
/// @endcode

#include <understudy/connection.hpp>
#include <understudy/entity.hpp>
#include <understudy/probe.hpp>

#include "actors/testkit/actor_harness.hpp"
#include "actors/testkit/alone_options.hpp"  // IWYU pragma: export
#include "actors/testkit/entity_harness.hpp"

#include <concepts>

namespace understudy {

namespace detail {

/// @internal Returns for whom a test calls `T` with a `Request`, or nullopt for the program itself.
///   Unless the test has `named` a caller, a public request comes from a visitor.
template <class T, class Request>
std::optional<principal> caller_in_test(const std::optional<principal>& named) {
  if (!named && is_listed<Request>(typename T::requests{})) return principal{};
  return named;
}

}  // namespace detail

/// Runs one receiver of the class `T` in a test. The specialization for plain actors follows.
///
/// This primary template runs an entity. Messages to the entity itself are delivered at once. Where
/// a cluster would store a dead letter, the running function throws std::runtime_error.
template <class T, detail::receiver_kind Kind = T::kind_of_receiver>
class alone {
  static_assert(Kind == detail::receiver_kind::entity,
                "alone<T> runs an entity or a plain actor, not an effect");

 public:
  /// Creates the entity `key`, which does not exist yet. The time starts at 2026-01-01T00:00:00Z.
  explicit alone(std::string key)
      : harness_(detail::describe_entity<T>(detail::class_name(typeid(T).name())), std::move(key)) {
  }

  /// Runs the handler for a `Request` from `requests` or `messages`, which `fill(Request::Builder)`
  /// writes. Before as(), one of the `requests` comes from a visitor, and one of the `messages`
  /// from the program.
  /// @returns the call, which is rejected if the handler has thrown. The call is complete unless
  ///   the request stays open, and then completes with the entity's reply.
  template <class Request, class Fill = detail::no_fill>
  call_result<detail::reply_of<T, Request>> call(Fill fill = {}) {
    static_assert(detail::receives<T, Request>,
                  "the entity does not list this request in `requests` or `messages`");
    capnp::MallocMessageBuilder body{64};
    detail::fill_root<Request>(body, fill);
    return call_result<detail::reply_of<T, Request>>{
        harness_.call(capnp::typeId<Request>(), body.getRoot<capnp::AnyPointer>().asReader(),
                      detail::caller_in_test<T, Request>(caller_))};
  }
  /// Cancels `call` as its client would, if the request is still open.
  /// @returns false if the entity refuses.
  template <class Reply>
  bool cancel(const call_result<Reply>& call) {
    return harness_.cancel(call.state());
  }
  /// Makes all further calls come from the caller `name` in `groups`, as in
  /// `as("ann").call<Bid>()`.
  alone& as(std::string name, std::vector<std::string> groups = {}) {
    caller_ = principal{std::move(name), std::move(groups)};
    return *this;
  }
  /// Advances the time by `length`, and fires each timer at exactly its due time.
  void advance(std::chrono::milliseconds length) { harness_.advance(length); }
  /// Returns the probe that receives the entity's messages to `to`.
  template <class To>
  understudy::probe<To> probe(const ref<To>& to) {
    return understudy::probe<To>{harness_.probes().at({typeid(To).name(), to.key()})};
  }

  /// Returns a copy of the current state, or the default values if the entity does not exist. The
  /// Reader is valid while this object exists.
  typename T::state_type::Reader read() {
    return harness_.state().template getAs<typename T::state_type>();
  }
  /// Returns true if the entity has a state.
  bool exists() { return !harness_.state().isNull(); }
  /// Returns the time that handlers see, in milliseconds since the Unix epoch.
  std::int64_t now_ms() const { return harness_.now_ms(); }
  /// Returns the number of pending timers.
  std::size_t timer_count() const { return harness_.timer_count(); }
  /// Returns a copy of all rows of a table, which is selected as by entity::rows().
  template <class Row>
  row_page<Row> rows(std::string_view name = {}) {
    return row_page<Row>{harness_.rows(capnp::Schema::from<Row>(), name)};
  }
  /// Returns the number of open requests.
  std::size_t open_request_count() const { return harness_.open_request_count(); }
  /// Returns true if a request is open, although the entity has no timer and awaits no answer. Only
  /// another request could then cause the reply.
  bool has_forgotten_request() const { return harness_.has_forgotten_request(); }
  /// Returns the name of the running step, or an empty string.
  std::string current_step() const { return harness_.current_step(); }
  /// Returns the texts that the handlers have passed to entity::log().
  const std::vector<std::string>& log_lines() const { return harness_.log_lines(); }

 private:
  detail::entity_harness harness_;
  std::optional<principal> caller_;
};

/// Runs one plain actor on a simulated node. If the actor fails, the running function throws
/// actor_failure, and no new object starts.
///
/// The actor's calls go to probes, and time out as in a cluster if the test does not respond. A
/// caller::read() arrives at the entity's probe as a `no_reply` message, to which
/// `expect<no_reply, State>().reply(...)` responds.
template <class T>
class alone<T, detail::receiver_kind::actor> {
 public:
  /// Constructs the actor from `args` on the node with the name `node`, and runs its start().
  template <std::convertible_to<std::string> Name, class... Args>
  explicit alone(Name node, Args... args)
      : alone(alone_options{.node = std::move(node)}, std::move(args)...) {}
  /// Like the previous constructor, as in `alone<T> pool{{.other_nodes = {"b", "c"}}}`.
  template <class... Args>
  explicit alone(const alone_options& options, Args... args)
      : object_(std::make_shared<T>(std::move(args)...)),
        harness_(detail::describe_actor<T>(detail::class_name(typeid(T).name())), object_,
                 options) {}
  /// Ends the actor, which destroys its object as in a cluster.
  ~alone() { object_.reset(); }

  /// Runs the handler for a `Request`, which `fill(Request::Builder)` writes. Before as(), one of
  /// the `requests` comes from a visitor, and one of the `messages` from the program.
  /// @param fill see caller::call().
  /// @param options only `timeout` and `on_behalf_of` apply.
  /// @returns the call, which is complete unless the handler replies later, or a watch or read of
  ///   start() has no result yet.
  template <class Request, class Fill = detail::no_fill>
  call_result<detail::reply_of<T, Request>> call(Fill fill = {},
                                                 const submit_options& options = {}) {
    auto named = caller_;
    if (options.on_behalf_of) named = *options.on_behalf_of;
    return start<Request>(fill, options.timeout, detail::caller_in_test<T, Request>(named), {});
  }
  /// Like call(), as an attempt of an entity's send. `id` must not be empty. It and
  /// `sequence_number` are the results of actor::send_id() and actor::sequence_number().
  template <class Request, class Fill = detail::no_fill>
  call_result<detail::reply_of<T, Request>> deliver(std::string id, Fill fill = {},
                                                    std::uint64_t sequence_number = 0) {
    return start<Request>(fill, /*timeout=*/{}, std::nullopt, {{}, std::move(id), sequence_number});
  }
  /// Makes all further calls come from the caller `name` in `groups`, as in
  /// `as("ann").call<Compose>()`.
  alone& as(std::string name, std::vector<std::string> groups = {}) {
    caller_ = principal{std::move(name), std::move(groups)};
    return *this;
  }
  /// Passes `bytes` to the actor of a connection, in one piece if they are at most 512.
  void send(std::string_view bytes) {
    harness_.run_client([&](const auto& client) { client.send(bytes); });
  }
  /// Ends the input of a connection. written() still grows.
  void end_input() {
    harness_.run_client([](const auto& client) { client.close(true); });
  }
  /// Returns all bytes that the actor of a connection has written so far.
  const std::string& written() const { return harness_.client().received(); }
  /// Returns false once the connection is closed.
  bool is_open() const { return harness_.client().is_open(); }
  /// Advances virtual time by `length`, and runs the timers, jobs and timeouts that become due.
  void advance(duration length) { harness_.advance(length); }
  /// Makes each job that starts from now on take `length`. By default, a job ends before the
  /// test's next statement. See simulation::set_job_duration().
  void set_job_duration(duration length) { harness_.set_job_duration(length); }
  /// Makes the other node `name` reachable or unreachable, for actor::watch_nodes(). A new name
  /// also joins node_info::node_names().
  /// @throws std::invalid_argument if `name` is the actor's own node.
  void set_reachable(const std::string& name, bool is_reachable) {
    harness_.set_reachable(name, is_reachable);
  }
  /// Runs the actor's stop(), and ends the actor, as a shutdown of the node does.
  void stop() { harness_.stop(); }
  /// Returns the texts that the actor has passed to actor::log().
  const std::vector<std::string>& log_lines() const { return harness_.log_lines(); }
  /// Returns the probe that receives the actor's calls to `to`, and that feeds its watches of `to`.
  template <class To>
  understudy::probe<To> probe(const ref<To>& to) {
    return understudy::probe<To>{harness_.probes().at({typeid(To).name(), to.key()})};
  }
  /// Returns the probe that receives the actor's calls to a service. Name the reply
  /// type when using this probe, as in `expect<Request, Reply>()`.
  understudy::probe<service_ref> probe(const service_ref& to) {
    return understudy::probe<service_ref>{harness_.probes().at({nullptr, to.name})};
  }
  /// Accesses the members of the actor's object.
  T* operator->() { return object_.get(); }

 private:
  template <class Request, class Fill>
  call_result<detail::reply_of<T, Request>> start(Fill& fill, std::chrono::milliseconds timeout,
                                                  const std::optional<principal>& caller,
                                                  const detail::request_origin& origin) {
    static_assert(detail::receives<T, Request>,
                  "the actor does not list this request in `requests`");
    auto body = std::make_shared<capnp::MallocMessageBuilder>(64);
    detail::fill_root<Request>(*body, fill);
    return call_result<detail::reply_of<T, Request>>{
        harness_.call(capnp::typeId<Request>(), body, timeout, caller, origin)};
  }

  std::shared_ptr<T> object_;
  detail::actor_harness harness_;
  std::optional<principal> caller_;
};

}  // namespace understudy
