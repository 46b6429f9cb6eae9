#pragma once
/// The plain actor around an ordinary CAF actor; see <understudy/caf.hpp>.
///
///   caller --call--> caf_host --request--> CAF actor --request--> handle --> caf_host --call-->
///
/// Every message between the CAF actor and the cluster passes the host, on the event loop. It thus
/// obeys the rules of a plain actor, such as the order of calls and a singleton's lease. The
/// requests wait for the CAF actor in a caf_feeder.

#include <understudy/plain_actor.hpp>

#include "runtime/caf/callback_actor.hpp"

#include <caf/actor_cast.hpp>

#include <optional>
#include <stop_token>

namespace understudy {
struct caf_context;
struct node_context;
}  // namespace understudy

namespace understudy::detail {

/// A message to a handle. A request gets exactly one response, at the latest from the destructor.
class caf_call {
 public:
  /// `loop` is null in a simulation.
  caf_call(caf_mail mail, actor_loop* loop) : mail_(std::move(mail)), loop_(loop) {}
  caf_call(const caf_call&) = delete;
  ~caf_call();

  /// Returns the request if it is a `Request`, and then counts it as possibly executed.
  template <class Request>
  std::optional<caf_message<Request>> take() {
    if (!mail_.content.match_elements<caf_message<Request>>()) return std::nullopt;
    is_started_ = true;
    return mail_.content.get_as<caf_message<Request>>(0);
  }
  void reply(caf::message content);
  void fail(const call_outcome& outcome);
  /// Makes the call fail when `host_end` is stopped, instead of waiting for its outcome. CAF 0.17
  /// ignores even a kill while an actor is in `await()`.
  void end_with_host(std::stop_token host_end);

 private:
  struct abandon {
    void operator()() const;
    caf_call* call;
  };

  caf_mail mail_;
  bool is_started_ = false;
  actor_loop* loop_;
  std::optional<std::stop_callback<abandon>> on_host_end_;
};

/// Responds to `call` with the outcome `ended`.
template <class Reply>
void respond(caf_call& call, const call_result<Reply>& ended) {
  if (!ended.done())
    call.fail(ended.state()->result());
  else if constexpr (std::is_same_v<Reply, no_reply>)
    call.reply({});
  else
    call.reply(caf::make_message(caf_message<Reply>{ended.reply()}));
}

/// Starts `call` if its request is a `Request`, and then returns true.
template <class Request, class T>
bool call_as(caller& from, const ref<T>& to, std::chrono::milliseconds timeout,
             const std::shared_ptr<caf_call>& call) {
  if constexpr (is_schema_struct<Request>) {
    if (const auto request = call->take<Request>()) {
      from.call<Request>(to, **request, {.timeout = timeout}).then([call](const auto& ended) {
        respond(*call, ended);
      });
      return true;
    }
  }
  return false;
}
template <class... Requests, class... Args>
bool call_listed(list<Requests...>, Args&... args) {
  return (call_as<Requests>(args...) || ...);
}

class caf_feeder;
class caf_host;
class task_batcher;

/// Reaches a caf_host from any thread.
struct caf_link {
  using starter = shared_function<bool(caller&, const std::shared_ptr<caf_call>&)>;
  /// Returns an actor that passes each message to `start`, in the host.
  caf::actor make_handle(starter start) const;
  /// Like make_handle(), but binds the calls to the present instance at `of`, and exits with it.
  caf::actor make_instance_handle(call_address of, starter start) const;

  caf::actor_system* system = nullptr;
  actor_loop* loop = nullptr;
  std::shared_ptr<task_batcher> to_host = {};
  // These two are valid only in a task of the host.
  caf_host* object = nullptr;
  const node_context* node = nullptr;
};

/// Returns the function that turns the messages of a handle into calls to `to`.
template <class T>
caf_link::starter make_starter(const ref<T>& to, std::chrono::milliseconds timeout) {
  return [to, timeout](caller& from, const std::shared_ptr<caf_call>& call) {
    return call_listed(typename T::requests{}, from, to, timeout, call) ||
           call_listed(typename T::messages{}, from, to, timeout, call);
  };
}

/// Converts to `caf::actor`, and to any typed handle.
struct any_handle {
  template <class Handle, class = typename Handle::signatures>
  operator Handle() const {  // NOLINT(google-explicit-constructor)
    return caf::actor_cast<Handle>(handle);
  }
  caf::actor handle;
};

class caf_host : public actor {
 public:
  void start();
  /// See caf_feeder::add().
  void forward(caf::message request, std::size_t bytes, response_callback on_reply);

 protected:
  caf_host(bool takes_requests, std::function<caf::actor(const caf_context&)> spawn)
      : takes_requests_(takes_requests), spawn_(std::move(spawn)) {}

 private:
  friend struct caf_link;
  class instance_handle;

  /// Returns a token that is stopped when this actor ends.
  std::stop_token end_token() const;
  /// Sets the monitor that binds `handle` to an instance, and that owns it.
  void bind(call_address of, const std::shared_ptr<instance_handle>& handle);

  bool takes_requests_;
  std::function<caf::actor(const caf_context&)> spawn_;
  caf_link link_;
  std::shared_ptr<caf_feeder> feeder_;
};

/// The handler of the class `Host` for one signature.
template <class Host, class Signature>
struct caf_handler;
template <class Host, class Reply, class Request>
struct caf_handler<Host, Reply(Request)> {
  using request = Request;
  using reply = std::conditional_t<std::is_void_v<Reply>, no_reply, Reply>;

  void on(typename Request::Reader body, responder<reply> response) {
    const auto on_reply = [response](const caf::message& content) {
      if (std::is_void_v<Reply>) return response.reply();
      if (!content.match_elements<caf_message<reply>>())
        throw std::runtime_error{"the CAF actor has not replied with a caf_message<" +
                                 class_name(typeid(reply).name()) + ">"};
      response.reply(*content.get_as<caf_message<reply>>(0));
    };
    static_cast<Host*>(this)->forward(caf::make_message(caf_message<Request>{body}),
                                      body.totalSize().wordCount * sizeof(capnp::word), on_reply);
  }
};

}  // namespace understudy::detail
