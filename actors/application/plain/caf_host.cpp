// Two actors take part. The *host* is a plain actor, and runs on the node's event loop. The *child*
// is the program's CAF actor, and runs on the threads of CAF's scheduler.
//
// - From the child to the cluster: the child sends a CAF message to a *handle* (make_handle()). The
//   handle wraps it in a caf_call, and passes it to the host, which makes the call.
// - From the cluster to the child: the host sends each request on with forward().
//
// A *ping* is a request that CAF itself answers, in the order of the child's mailbox. Its response
// shows that the child has handled all earlier messages. While the host waits for a ping, it closes
// its request gate, so that further requests wait in the host, where limits and deadlines apply.
#include "actors/application/plain/caf_host.hpp"

#include <understudy/caf.hpp>

#include "actors/application/plain/actor_host.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/service/execute.hpp"

#include <caf/send.hpp>

#include <atomic>

namespace understudy::detail {

namespace {

/// Returns true if `response` reports a failure. An error without a code stands for success.
bool is_failure_response(const caf::message& response) {
  return response.match_elements<caf::error>() && response.get_as<caf::error>(0);
}

/// Passes exactly one response to a callback. If none has come, the destructor passes the error
/// with which CAF rejects a request to an actor that has ended.
class awaited_response {
 public:
  explicit awaited_response(caf_host::on_response callback) : callback_(std::move(callback)) {}
  awaited_response(const awaited_response&) = delete;
  ~awaited_response() { deliver(caf::make_message(make_error(caf::sec::request_receiver_down))); }

  void deliver(const caf::message& response) {
    if (!is_delivered_.exchange(true)) callback_(response);
  }

 private:
  const caf_host::on_response callback_;
  std::atomic<bool> is_delivered_{false};
};

/// Returns true if the `response` to a ping shows that the child has ended.
bool has_ended(const caf::message& response) {
  return response.match_elements<caf::error>();
}

/// Sends `request` to `child`, and calls `callback` with the response, on the thread that responds.
///
/// Each request has a temporary sender of its own. If the child drops the request without
/// responding, the sender is destroyed, and `callback` gets an error. See awaited_response.
void ask_caf_actor(caf::actor_system& system, const caf::actor_addr& child, caf::message request,
                   caf_host::on_response callback) {
  // The child may also send ordinary messages to the sender of a request. These are ignored.
  const auto awaited = std::make_shared<awaited_response>(std::move(callback));
  const auto sender = make_callback_actor(system, [awaited](caf_mail mail) {
    if (mail.id.is_response()) awaited->deliver(mail.content);
  });

  // Any id other than 0 marks the message as a request. The sender makes only this one.
  constexpr std::uint64_t request_number = 1;
  send_mail(caf::actor_cast<caf::strong_actor_ptr>(child),
            {.sender = caf::actor_cast<caf::strong_actor_ptr>(sender),
             .id = caf::make_message_id(request_number),
             .content = request});
}

/// Ends `request` with the outcome that the child's `error` stands for.
void end_by_error(actor_request& request, caf::actor_system& system, const caf::error& error) {
  auto ended = outcome_of_error(system, error);
  ended.text = error == caf::sec::request_receiver_down
                   ? "the actor has dropped the request without replying"
                   : cut_rejection_text(ended.text);
  ended.code = checked_error_code(std::move(ended.code));
  // Only a handle makes a temporary rejection, which the child has thus passed on.
  if (error == call_error::unknown || ended.reason == message::Reason::OVERLOADED)
    request.pass_on(ended);
  else
    request.finish(std::move(ended));
}

/// Returns true if `error` is one of CAF's own, such as a broken promise, and may only be a
/// consequence of the child's end.
bool may_follow_from_end(caf::actor_system& system, const caf::error& error) {
  const auto ended = outcome_of_error(system, error);
  return error != call_error::unknown && ended.reason == message::Reason::NONE;
}

/// Ends a request whose CAF actor has ended. If that has happened outside the request's handler,
/// the request ends as if the instance had stopped, so that an idempotent one is repeated.
void end_with_child(actor_request& request, bool is_in_handler) {
  request.finish(call_outcome{outcome_kind::unknown,
                              is_in_handler ? message::Reason::NONE : message::Reason::STOPPING,
                              "the CAF actor has ended before replying"});
}

void start_or_reject(const caf_link::starter& start, caller& from,
                     const std::shared_ptr<caf_call>& call) {
  if (!start(from, call))
    call->fail({outcome_kind::rejected, message::Reason::MALFORMED,
                "the message is not one caf_message<T> that the receiver lists"});
}

caf::error exit_reason_of_instance(const instance_end& ended) {
  switch (ended.reason) {
    case end_reason::failed: return caf::make_error(caf::sec::runtime_error, ended.text);
    case end_reason::stopped: return caf::exit_reason::user_shutdown;
    default: return caf::exit_reason::remote_link_unreachable;
  }
}

}  // namespace

// -- From the child to the cluster

caf_call::~caf_call() {
  // Without a response, the child would wait for ever. After a response, fail() does nothing.
  fail({is_started_ ? outcome_kind::unknown : outcome_kind::rejected, message::Reason::NONE,
        "the owner of the handle has ended, or has lost its lease"});
}

void caf_call::reply(caf::message content) {
  // Clearing the sender ensures that there is only one response.
  const auto sender = std::exchange(mail_.sender, nullptr);
  // A request always needs a response. The sender of any other message gets only a reply with
  // content, as it would from a CAF actor.
  if (mail_.id.is_request() || !content.empty())
    send_mail(sender, {mail_.receiver, mail_.id.response_id(), std::move(content)}, loop_);
}

void caf_call::fail(const call_outcome& outcome) {
  // A CAF actor quits if it receives an error that is not the response to a request. The sender of
  // any other message is therefore not told.
  if (!mail_.id.is_request()) mail_.sender = nullptr;
  if (mail_.sender) reply(caf::make_message(error_of_outcome(outcome)));
}

caf::actor caf_link::make_handle(starter start) const {
  return make_callback_actor(*system, [link = *this, start](caf_mail mail) {
    // This runs on the sender's thread. A reply from the handle may be answered in turn, which must
    // not start another call.
    if (mail.id.is_response()) return;

    const auto start_call = [&object = *link.object, start,
                             call = std::make_shared<caf_call>(std::move(mail), link.loop)] {
      start_or_reject(start, object, call);
    };
    // The call starts on the event loop, for the caller of the request that the sender is handling.
    // A host that has ended or has lost its lease drops the task, and the destructor of the
    // caf_call then sends the rejection.
    post(caf::actor_cast<caf::actor>(link.host),
         task{continue_current_work(*link.node, start_call)});
  });
}

/// The host's side of a handle that is bound to one instance. Its monitor owns it, so the handle
/// exits when the instance or the host ends. Calls wait until the monitor has found the instance.
class caf_host::instance_handle final : public caller, private call_transport {
 public:
  explicit instance_handle(caf_link::starter start) : start_(std::move(start)) {}
  ~instance_handle() override {
    exit_callback_actor(handle, exit_reason_of_instance(end));
    for (const auto& each : waiting_) reject(*each);
  }

  static void reject(caf_call& call) {
    call.fail({outcome_kind::rejected, message::Reason::NONE,
               "the instance of this handle has ended, or is unreachable"});
  }
  void add(const std::shared_ptr<caf_call>& call) {
    if (next_ == nullptr)
      waiting_.push_back(call);
    else
      start_or_reject(start_, *this, call);
  }
  void on_attached(std::uint64_t instance, call_transport& next) {
    instance_ = instance;
    next_ = &next;
    for (const auto& each : std::exchange(waiting_, {})) add(each);
  }

  caf::actor handle;
  instance_end end;

 private:
  call_transport& transport() override { return *this; }
  std::shared_ptr<call_state> start_call(call_request request) override {
    request.instance = instance_;
    return next_->start_call(std::move(request));
  }
  void start_watch(std::shared_ptr<watch_state> watch) override {
    next_->start_watch(std::move(watch));
  }

  const caf_link::starter start_;
  std::uint64_t instance_ = 0;
  call_transport* next_ = nullptr;  ///< Null until the monitor has attached.
  std::vector<std::shared_ptr<caf_call>> waiting_;
};

caf::actor caf_link::make_instance_handle(call_address of, starter start) const {
  const auto bound = std::make_shared<caf_host::instance_handle>(std::move(start));
  auto handle = make_handle([weak = std::weak_ptr{bound}](caller&, const auto& call) {
    if (const auto alive = weak.lock())
      alive->add(call);
    else
      caf_host::instance_handle::reject(*call);
    return true;
  });
  bound->handle = handle;

  // This task precedes those of the handle's messages.
  const auto bind = [target = object, of = std::move(of), bound] { target->bind(of, bound); };
  post(caf::actor_cast<caf::actor>(host), task{continue_current_work(*node, bind)});
  return handle;
}

void caf_host::bind(call_address of, const std::shared_ptr<instance_handle>& handle) {
  const auto on_end = [handle](const instance_end& how) { handle->end = how; };
  const auto on_attached = [this, handle](std::uint64_t instance) {
    handle->on_attached(instance, transport());
  };
  scope("instance_of()").monitor(transport(), {std::move(of), on_end, on_attached});
}

// -- From the cluster to the child

void caf_host::start() {
  auto& host = scope("start()").host();
  link_ = {&host.system(), host.node().ports.loop, host.address(), this, &host.node()};
  const auto child = spawn_({node().name, start_context(), link_});
  if (!child) throw std::invalid_argument{"the function has spawned no CAF actor"};
  child_ = child.address();

  // The child ends with its host. It gets two kills, one with high and one with normal priority.
  // The first overtakes a full mailbox. The second is for a child that is inside await(): CAF 0.17
  // then postpones all other messages, and after the response it looks again only at those with the
  // response's priority. The first kill would stay postponed.
  host.attach_functor([child] {
    kill_now(child);
    caf::anon_send_exit(child, caf::exit_reason::kill);
  });

  // The host fails with its CAF actor, so that the supervisor replaces both. An actor without
  // requests may simply finish.
  child->attach_functor([&host, link = link_, ended = child_,
                         may_quit = !takes_requests_](const caf::error& reason) {
    const bool has_quit = !reason || reason == caf::exit_reason::normal;
    if (has_quit && may_quit)
      return post(caf::actor_cast<caf::actor>(link.host),
                  task{[&host] { static_cast<actor_host&>(host).report_finished(); }});
    const auto text = has_quit ? "the CAF actor has quit" : exit_reason_text(*link.system, reason);
    // The host must first learn which request was in its handler, from the ping behind that
    // request. CAF 1.x rejects the waiting messages only after this function, so a further ping
    // waits for that.
    ask_caf_actor(*link.system, ended, make_ping(), [link, text](const caf::message&) {
      post(caf::actor_cast<caf::actor>(link.host),
           task{[text] { throw std::runtime_error{text}; }});
    });
  });

  // Requests wait until the actor has initialized itself, which its response to a ping shows.
  ask_caf_actor(*link_.system, child_, make_ping(), hold_requests());
}

void caf_host::forward(caf::message request, on_response on_reply) {
  // The request takes three steps, which are written from the last to the first, because each
  // callback holds those that follow:
  // 1. The host sends a first ping, and closes its gate.
  // 2. on_running: the child responds, and the request and a second ping are sent.
  // 3. on_result and on_idle: the child responds to both. If it replies to the request by a
  //    promise, the ping's response may come long before the reply.

  const auto open_request = actor_request::current();
  const auto is_in_handler = std::make_shared<std::atomic<bool>>(false);
  const auto on_child_ended = in_host([open_request, is_in_handler](const caf::message&) {
    end_with_child(*open_request, *is_in_handler);
  });

  // Step 3, on the event loop: the response ends the request, with a reply or with the outcome that
  // its error stands for.
  const auto finish = [this, on_reply, open_request, on_child_ended](const caf::message& response) {
    if (!is_failure_response(response)) return on_reply(response);
    const auto on_error = [system = link_.system, open_request, response](const caf::message&) {
      end_by_error(*open_request, *system, response.get_as<caf::error>(0));
    };
    if (!may_follow_from_end(*link_.system, response.get_as<caf::error>(0)))
      return on_error(response);

    // An actor that ends drops all its promises. A further ping tells that from a single drop.
    ask_caf_actor(*link_.system, child_, make_ping(),
                  [on_child_ended, on_alive = in_host(on_error)](const caf::message& pong) {
                    if (has_ended(pong))
                      on_child_ended(pong);
                    else
                      on_alive(pong);
                  });
  };
  const auto on_result =
      in_host([finish, link = request_link::current()](const caf::message& response) {
        link.run([&] { finish(response); });
      });

  // Step 3, on the child's thread: the request's handler has returned. A crash of the thread no
  // longer counts against the request, and the gate admits the next one. If the handler has ended
  // the child instead, this response comes before the host learns of that, and ends all requests.
  const auto blamed_work =
      std::make_shared<unscoped_work>(context_of(node()).ports.crash_recorder, current_work());
  const auto on_idle = [blamed_work, is_in_handler, on_child_ended,
                        open_gate = hold_requests()](const caf::message& response) {
    blamed_work->end();
    if (has_ended(response)) return on_child_ended(response);
    *is_in_handler = false;
    open_gate(response);
  };

  // Step 2, on the child's thread: the child is running while it responds, so it takes the request
  // next, on this thread. From now on, a crash of the thread counts against the request.
  const auto on_running = [blamed_work, is_in_handler, request, on_result, on_idle, on_child_ended,
                           system = link_.system, child = child_](const caf::message& response) {
    if (has_ended(response)) return on_child_ended(response);
    blamed_work->begin();
    *is_in_handler = true;
    ask_caf_actor(*system, child, request, on_result);
    ask_caf_actor(*system, child, make_ping(), on_idle);
  };

  // Step 1, on the event loop. hold_requests() has closed the gate above.
  ask_caf_actor(*link_.system, child_, make_ping(), on_running);
}

caf_host::on_response caf_host::hold_requests() {
  return in_host([release = gate_->hold(message::Reason::OVERLOADED, "its CAF actor")](
                     const caf::message& response) {
    // Without the child, the gate stays closed, so that the waiting requests go to the next
    // instance.
    if (!has_ended(response)) release();
  });
}

caf_host::on_response caf_host::in_host(on_response f) const {
  return [host = link_.host, f](const caf::message& response) {
    post(caf::actor_cast<caf::actor>(host), task{[f, response] { f(response); }});
  };
}

}  // namespace understudy::detail
