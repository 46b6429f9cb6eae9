// A *call* is one HTTP request to a service. Its target is either an entity, or a *record-level*
// request type, whose handler works on the service's records directly.
//
// The steps of a small call, with the thread of each:
// 1. Socket thread: execute() finds the open batch, and batch::add() parses and authorizes the
//    call.
// 2. Socket thread: once all ready sockets have been read, batch::submit() sends the batch.
// 3. Event loop: the gateway reports each outcome to on_outcome(). If an entity will reply later,
//    wait_for_reply() waits for that reply. complete() collects the finished calls.
// 4. Socket thread: call::respond() encodes each reply, and sends it.
//
// For a large body, the worker thread does steps 1 and 2, and for a large reply, step 4. A
// *fallback* is the response that the HTTP server sends if no other one comes in time.

#include "actors/service_api/call_batcher.hpp"

#include "actors/client/gateway.hpp"
#include "actors/client/late_reply.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "actors/service_api/responses.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <capnp/dynamic.h>

#include <atomic>
#include <functional>
#include <map>
#include <vector>

#include "messages/entity.capnp.h"
#include "messages/http.capnp.h"

namespace understudy {

namespace {

/// The size of the largest request or reply that the socket thread converts.
constexpr std::size_t small_message_bytes_max = 4u << 10;

/// Returns the response headers for the read-your-writes token, the staleness of the reply and the
/// ETag.
http_headers headers_of(const call_outcome& outcome) {
  http_headers headers;
  if (auto token = format_read_token(outcome.index, outcome.session_token); !token.empty())
    headers.emplace("Understudy-Index", std::move(token));
  if (outcome.age)
    headers.emplace(
        "Understudy-Age-Ms",
        std::to_string(std::chrono::ceil<std::chrono::milliseconds>(*outcome.age).count()));
  if (outcome.etag != 0) headers.emplace(etag_header, format_etag(outcome.etag));
  return headers;
}

/// Returns the response to a request whose reply the node has no memory to convert. A read can
/// simply be rejected, but a write has already taken effect, so its client must not be told that.
http_response unconverted_response(bool is_read_only, const std::string& cause) {
  const auto text = cause + ": ask for less data at a time";
  return is_read_only ? rejected_response(message::Reason::OVERLOADED, text)
                      : unknown_response("the request was executed, but " + text,
                                         message::Reason::OVERLOADED);
}

/// Returns the size of the largest encoded reply. It is at most half of the memory that is left for
/// responses, because the server briefly holds two copies of a response.
std::size_t http_reply_bytes_max(const node_context& node) {
  if (!node.memory->is_limited()) return SIZE_MAX;
  constexpr std::size_t wanted_bytes_min = 16u << 20;
  const auto wanted = std::max<std::size_t>(node.memory->buffer_bytes(SIZE_MAX), wanted_bytes_min);
  return std::min(wanted, node.memory->account()->left_for(memory_use::http_responses) / 2);
}

http_response cancelled_response(int status, const call_outcome& outcome) {
  return http_failure(status, "cancelled", "cancelled", outcome.text, outcome.code);
}

/// Converts `outcome` into a response. A reply has the schema `reply`, and is encoded as Cap'n
/// Proto or as JSON in at most `bytes_max` bytes.
http_response response_of(const call_outcome& outcome, capnp::StructSchema reply, bool is_read_only,
                          bool is_capnp, std::size_t bytes_max) {
  switch (outcome.kind) {
    case outcome_kind::rejected: {
      auto response = rejected_response(outcome.reason, outcome.text, outcome.code);
      if (outcome.is_passed_on) response.has_application_text = false;
      return response;
    }
    case outcome_kind::unknown: return unknown_response(outcome.text, outcome.reason, outcome.code);
    case outcome_kind::cancelled: return cancelled_response(410, outcome);
    case outcome_kind::accepted:  // batch::on_outcome() has waited instead.
    case outcome_kind::done: break;
  }

  capnp::FlatArrayMessageReader reader{as_words(outcome.reply)};
  const auto root = reader.getRoot<capnp::AnyPointer>();
  if (root.isNull())  // Only the read of an entity has no reply.
    return {404, make_json<message::MissingEntity>([](auto out) {
              out.setError("the entity does not exist");
            }),
            "application/json", headers_of(outcome)};

  // JSON can be many times larger than the stored reply, so the encoder stops at the limit.
  const auto encode = is_capnp ? to_bounded_capnp : to_bounded_json;
  auto body = encode(root.getAs<capnp::AnyStruct>().as<capnp::DynamicStruct>(reply), bytes_max);
  if (!body)
    return unconverted_response(is_read_only, "the reply would exceed its limit of " +
                                                  mebibytes_text(bytes_max) +
                                                  ", which follows memory_max");
  return {200, std::move(*body), is_capnp ? capnp_content_type : "application/json",
          headers_of(outcome)};
}

/// A request in the form that the gateway takes, with the schema of its reply.
struct parsed_call {
  std::uint64_t type;
  std::shared_ptr<capnp::MessageBuilder> body;
  capnp::StructSchema reply;
};

result<parsed_call> parse_call(const call_target& target, const call_body& body,
                               const http_access& access) {
  // Every call of an entity travels as an Invoke. A call without a handler reads the state.
  if (const auto* entity = std::get_if<entity_target>(&target)) {
    auto invoke = parse_invoke(*entity, body, access);
    if (!invoke) return invoke.error();
    return parsed_call{capnp::typeId<message::Invoke>(), std::move(*invoke),
                       entity->handler != nullptr ? entity->handler->reply : entity->entity->state};
  }

  // A record-level request travels as its own type.
  const auto& type = *std::get<const service::request_type*>(target);
  auto out = std::make_shared<capnp::MallocMessageBuilder>(32);
  const auto decode = body.is_capnp ? request_from_capnp : request_from_json;
  const auto parsed = decode(body.bytes, type, *out);
  if (!parsed) return parsed.error();
  return parsed_call{type.id, std::move(out), type.reply};
}

/// Returns the type under which the metrics count a call.
std::uint64_t counted_type_of(const call_target& target) {
  const auto* entity = std::get_if<entity_target>(&target);
  if (entity == nullptr) return std::get<const service::request_type*>(target)->id;
  return entity_call_type(entity->entity->name, entity->handler ? entity->handler->type() : 0);
}

/// Returns true if the keys of a call are known only once its body has been parsed.
bool has_keys_in_body(const call_target& target) {
  const auto* type = std::get_if<const service::request_type*>(&target);
  return type != nullptr && (*type)->keys_of;
}

/// Returns the records that a call accesses, or an empty set if the request type does not say.
/// `body` may be null unless has_keys_in_body().
key_set declared_keys(const call_target& target, capnp::MessageBuilder* body) {
  if (const auto* entity = std::get_if<entity_target>(&target)) return {.keys = {entity->key}};
  const auto& keys_of = std::get<const service::request_type*>(target)->keys_of;
  return keys_of ? keys_of(body->getRoot<capnp::AnyPointer>().asReader()) : key_set{};
}

/// Describes the run of the application's key function, which finds the keys in `body`, so that a
/// crash in it is blamed on this request. Returns an empty description if no such function runs.
///
/// A function that has crashed a node is *parked*: its requests are refused for a while. The key
/// function has a label of its own, and not the handler's. Otherwise, a parked handler would also
/// refuse here the retries of committed requests, which only fetch their stored reply.
running_work work_of_key_function(const call_target& target, const call_body& body,
                                  const http_access& access) {
  const auto* type = std::get_if<const service::request_type*>(&target);
  if (type == nullptr || (!(*type)->keys_of && !(*type)->audited_action)) return {};
  return {(*type)->keys_label, {.key = key_hash(body.bytes), .sender = access.sender()}};
}

/// Calls http_access::authorize() for the keys of a call. See declared_keys().
std::optional<http_response> authorize_keys(const call_target& target, capnp::MessageBuilder* body,
                                            const submit_options& options,
                                            const http_access& access, const http_reply& reply) {
  const auto needed = options.read_only ? user_role::read : user_role::write;
  // A client that has the role for all keys needs no call of the application's key function.
  const bool skips_body = has_keys_in_body(target) && access.allows(needed);
  return access.authorize(needed, skips_body ? key_set{} : declared_keys(target, body), reply);
}

/// Returns the call's place in the gateway's fair queuing. Each request type is a *flow*, and each
/// key a *subflow*, so that a flood of one type or for one key does not starve the others.
request_source source_of(const call_target& target, capnp::MessageBuilder& body,
                         const http_access& access, std::uint64_t caller) {
  std::uint64_t subflow = 0;
  if (const auto* entity = std::get_if<entity_target>(&target)) {
    subflow = actor_key_of(entity->key).value;
  } else {
    try {
      const auto declared = declared_keys(target, &body);
      if (!declared.keys.empty()) subflow = actor_key_of(declared.keys.front()).value;
    } catch (...) {  // The handler reports the invalid request.
    }
  }
  // The end users of one user divide that user's turns, as flows of their own.
  const auto holder = access.holder();
  return {.holder = holder,
          .flow = static_cast<std::uint32_t>(counted_type_of(target) ^ holder.end_user),
          .subflow = static_cast<std::uint16_t>(subflow),
          .caller = caller,
          .sender = access.sender(),
          // A lost call without a caller was the program's own, or has already passed allow().
          .is_from_program = access.is_replay() && access.caller().is_anonymous()};
}

/// Returns the function that builds the response for a request whose outcome never arrives.
std::function<http_response()> fallback_of(const submit_options& options) {
  return [is_read_only = options.read_only] {
    if (is_read_only)
      return rejected_response(message::Reason::TIMED_OUT,
                               "the node stopped or did not respond in time; retry the request");
    return unknown_response(
        "the node stopped or did not respond in time; the request may or may not have been "
        "executed");
  };
}

/// Returns the action that the audit log records for a call, or an empty string.
std::string audited_action_of(const call_target& target, capnp::MessageBuilder& body) {
  const auto* type = std::get_if<const service::request_type*>(&target);
  if (type == nullptr || !(*type)->audited_action) return {};
  return (*type)->audited_action(body.getRoot<capnp::AnyPointer>().asReader());
}

/// The length at which the audit log cuts an action, which may contain a client's data.
constexpr std::size_t audited_action_bytes_max = 256;

/// Returns the number by which a disconnect cancels a call at the gateway (request_source::caller).
/// The top bit separates the calls of all batchers from those of other frontends.
std::uint64_t next_http_caller() {
  static std::atomic<std::uint64_t> last{std::uint64_t{1} << 63};
  return ++last;
}

}  // namespace

/// The requests to one service that travel to the gateway together. An HTTP thread calls add() and
/// submit(). Afterwards, only the gateway accesses the batch.
class call_batcher::batch : public std::enable_shared_from_this<batch> {
 public:
  batch(node_ptr node, std::string service)
      : node_(std::move(node)), service_(std::move(service)) {}

  /// Adds a request, or responds with an error if `body` is invalid or `access` is insufficient.
  void add(const call_target& target, const call_body& body, const submit_options& options,
           const http_access& access, const http_reply& reply, std::uint64_t caller,
           const std::string& actor_node) {
    const auto counted_as = counted_type_of(target);
    const auto reject = [&](const http_response& response) {
      count_request(*node_, service_, counted_as, request_result::rejected);
      reply.send(response);
    };

    // Finding the keys runs the application's code. Refuse a request that has been parked because
    // it crashed there before, and blame a new crash on this request.
    const auto work = work_of_key_function(target, body, access);
    if (work.handler)
      if (const auto parked = check_parked(*node_, work))
        return reject(http_failure(500, "rejected", "parked", parked->text()));
    const work_scope blamed{*node_->ports.crash_recorder, work};

    // A body can grow eightfold as a message, and then waits in that form. The growth counts toward
    // the limit of all bodies, which it alone can exceed.
    std::shared_ptr<memory_claim> growth;
    if (body.bytes.size() > small_message_bytes_max) {
      growth = std::make_shared<memory_claim>(node_.get(), memory_use::http_bodies);
      if (growth->account().held(memory_use::http_bodies) > growth->bound())
        return reject(rejected_response(message::Reason::OVERLOADED,
                                        "the request bodies at this node have reached their limit "
                                        "as messages; retry later, or raise memory_max"));
    }
    auto parsed = parse_call(target, body, access);
    if (!parsed) return reject(http_error(400, parsed.error().text));
    if (growth) {
      const auto bytes = capnp::computeSerializedSizeInWords(*parsed->body) * sizeof(capnp::word);
      growth->set(bytes - std::min(bytes, body.bytes.size()));
    }

    // The keys in a body can be authorized only now. A large request is authorized again, because
    // it has waited for the worker since execute() checked its key.
    if (has_keys_in_body(target) || body.bytes.size() > small_message_bytes_max)
      if (const auto refusal = authorize_keys(target, parsed->body.get(), options, access, reply))
        return reject(*refusal);
    if (!options.read_only)
      if (const auto action = audited_action_of(target, *parsed->body); !action.empty())
        access.audit(service_ + " " + escape_key(action.substr(0, audited_action_bytes_max)),
                     reply);

    // The client gets a response even if the gateway never reports an outcome.
    const auto timeout = detail::timeout_or(options.timeout, node_->timing.request_timeout);
    reply.set_fallback(timeout + event_loop_grace, fallback_of(options));

    // Queue the request for the gateway, and keep what is needed to respond to it.
    const auto flow = source_of(target, *parsed->body, access, caller);
    requests_.push_back({parsed->type, std::move(parsed->body), nullptr, options, counted_as, flow,
                         false, actor_node});
    auto& added = *calls_.emplace_back(
        std::make_shared<call>(reply, parsed->reply, options.read_only, body.accepts_capnp));
    added.reservation = std::move(growth);
    if (options.read_only && access.rights()->role < user_role::write) added.reader = access;

    // A *long poll* is a request that the HTTP server counts apart, so that it does not take the
    // place of ordinary requests. Two kinds of calls can become one:
    // - A call with a long timeout, once the usual timeout has passed. See start_long_polls().
    // - A call of a handler with a responder, which may reply long after the commit. See
    //   wait_for_reply().
    const auto* entity = std::get_if<entity_target>(&target);
    const bool has_late_reply =
        entity != nullptr && entity->handler != nullptr && entity->handler->has_responder;
    if (timeout > node_->timing.request_timeout && !has_late_reply) {
      added.further_wait = timeout - node_->timing.request_timeout + event_loop_grace;
      has_long_calls_ = true;
    }
    if (has_late_reply)
      added.open = std::make_shared<open_call>(
          open_call{{*node_, service_, requests_.back(), entity->resumed, entity->cancels},
                    *entity,
                    node_->ports.clock->now()});
  }

  /// Rejects a request whose client has given up before the body was parsed.
  void refuse_abandoned(const call_target& target, const http_reply& reply) const {
    count_request(*node_, service_, counted_type_of(target), request_result::unavailable);
    reply.send(rejected_response(message::Reason::OVERLOADED,
                                 "the node is overloaded, and the client closed its connection "
                                 "while the request was waiting"));
  }

  /// Sends all requests to the gateway in one message.
  void submit() {
    if (requests_.empty()) return;

    // Without a gateway, no request has run, so the clients may safely retry at another node.
    gateway_ = node_->registry->find(gateway_key(service_));
    if (!gateway_) {
      for (const auto& each : requests_)
        count_request(*node_, service_, each.counted_as, request_result::unavailable);
      for (const auto& each : calls_)
        each->reply.send(http_failure(503, "rejected", "stopping", "the node is not serving"));
      return;
    }

    // Each callback keeps the batch alive until its outcome has arrived. The timer does not.
    for (std::size_t i = 0; i < requests_.size(); ++i)
      requests_[i].callback = [self = shared_from_this(), i](call_outcome&& outcome) {
        self->on_outcome(i, std::move(outcome));
      };
    if (has_long_calls_)
      node_->ports.clock->after(node_->timing.request_timeout, gateway_,
                                task{[weak = weak_from_this()] {
                                  if (const auto self = weak.lock()) self->start_long_polls();
                                }});
    understudy::post(gateway_, execute_batch{std::exchange(requests_, {}), service_});
  }

 private:
  /// What a call needs if its handler has a responder, and so may reply after the commit.
  struct open_call {
    late_reply late;
    entity_target target;
    time_point started_at;
  };
  /// What the batch keeps of a request in order to respond to it. Is too large to be moved from
  /// one queue to the next, and so travels by pointer.
  struct call {
    call(http_reply to_client, capnp::StructSchema reply_schema, bool only_reads, bool wants_capnp)
        : reply(std::move(to_client)),
          schema(reply_schema),
          is_read_only(only_reads),
          accepts_capnp(wants_capnp) {}

    http_reply reply;
    capnp::StructSchema schema;
    bool is_read_only;
    bool accepts_capnp;
    call_outcome outcome = {};
    std::optional<http_access> reader = {};  ///< Set if the client may not write.
    /// The memory for a large request as a message, and later for converting a large reply.
    std::shared_ptr<memory_claim> reservation = {};
    std::shared_ptr<open_call> open = {};  ///< Null unless the reply may come late.
    /// How much longer than usual the client waits for the outcome.
    std::chrono::milliseconds further_wait{0};

    void respond(std::size_t bytes_max) const {
      // For a DELETE, the cancellation is the success that the client has asked for.
      if (open && open->target.cancels && outcome.kind == outcome_kind::cancelled)
        return reply.send(cancelled_response(200, outcome));

      // The request of a client that may not write was sent as read-only, and has tried to write.
      if (reader && outcome.reason == message::Reason::NOT_READ_ONLY)
        return reply.send(reader->refuse("the role write"));
      reply.send(response_of(outcome, schema, is_read_only, accepts_capnp, bytes_max));
    }
  };

  /// Turns the calls that have outlasted the request timeout into long polls.
  void start_long_polls() const {
    const std::string text =
        "the node stopped, did not respond in time, or has no room for another long wait";
    for (const auto& each : calls_)
      if (each && each->further_wait.count() > 0)
        each->reply.start_long_poll(each->further_wait,
                                    each->is_read_only
                                        ? rejected_response(message::Reason::TIMED_OUT, text)
                                        : unknown_response(text));
  }

  /// Takes the gateway's outcome for the request at `index`.
  void on_outcome(std::size_t index, call_outcome&& outcome) {
    auto done = std::move(calls_[index]);
    done->reservation.reset();

    // A handler with a responder wraps its reply, which may say that the real reply comes later.
    const bool is_executed = outcome.kind == outcome_kind::done;
    if (done->open)
      done->outcome = done->open->late.unwrap(std::move(outcome));
    else
      done->outcome = std::move(outcome);
    if (done->outcome.kind == outcome_kind::accepted) return wait_for_reply(*done);

    // The client has asked for an open request by its id, and the entity does not know that id.
    const bool is_resumed = done->open && !done->open->target.resumed.empty();
    if (is_executed && is_resumed && done->outcome.kind == outcome_kind::unknown)
      return done->reply.send(http_error(404, done->outcome.text));
    complete(std::move(done));
  }

  /// Lets the watch hub complete the call. If that takes too long, the client gets status 202.
  void wait_for_reply(const call& waiting) {
    const auto& open = *waiting.open;
    const auto accepted = accepted_response(service_, open.target, waiting.outcome.id);

    // The time that the commit took counts against the client's wait.
    const auto wait =
        open.target.wait ? duration{*open.target.wait} : duration{node_->timing.request_timeout};
    const auto deadline = open.started_at + wait;
    const auto rest =
        std::chrono::ceil<std::chrono::milliseconds>(deadline - node_->ports.clock->now());
    if (rest.count() <= 0) return waiting.reply.send(accepted);
    waiting.reply.start_long_poll(rest, accepted);

    // The watch hub reports the end, but only the gateway may access the batch.
    const auto on_end = [self = shared_from_this(), waiting](call_outcome last) {
      const auto done = std::make_shared<call>(waiting);
      done->outcome = std::move(last);
      understudy::post(self->gateway_, task{[self, done] { self->complete(done); }});
    };
    understudy::post(node_->registry->find(watch_hub_key()),
                     open.late.wait(waiting.outcome.id, on_end,
                                    [reply = waiting.reply] { return reply.is_abandoned(); }));
  }

  /// Passes a call with its final outcome to the thread that encodes the response.
  void complete(std::shared_ptr<call> done) {
    // A large reply goes to the worker on its own, and holds its memory until it is converted.
    if (const auto bytes = done->outcome.reply.size(); bytes > small_message_bytes_max) {
      done->reservation = std::make_shared<memory_claim>(node_.get(), memory_use::json_replies);
      if (bytes > done->reservation->limit())
        return done->reply.send(unconverted_response(
            done->is_read_only,
            "the HTTP replies at this node would exceed their limit, which follows memory_max"));
      done->reservation->set(bytes);
      return done->reply.convert_on_worker(
          bytes, [done, node = node_] { done->respond(http_reply_bytes_max(*node)); });
    }

    // Small replies return to the socket thread together. The first one posts a task, which the
    // gateway runs after its current message, and so after the other outcomes of that message.
    if (completed_.empty())
      understudy::post(gateway_, task{[self = shared_from_this()] { self->send_completed(); }});
    completed_.push_back(std::move(done));
  }

  void send_completed() {
    // All calls of a batch came from one socket thread, so any of their replies leads there.
    const auto any_reply = completed_.front()->reply;
    any_reply.run_on_socket_thread(
        [completed = std::exchange(completed_, {}), bytes_max = http_reply_bytes_max(*node_)] {
          for (const auto& each : completed) each->reply.run([&] { each->respond(bytes_max); });
        });
  }

  node_ptr node_;
  std::string service_;
  caf::actor gateway_;
  std::vector<execute_request> requests_;
  bool has_long_calls_ = false;  ///< True if some call has a `further_wait`.
  /// One element per request, in the same order. Null once the request has an outcome.
  std::vector<std::shared_ptr<call>> calls_;
  /// The calls whose outcome waits for send_completed().
  std::vector<std::shared_ptr<call>> completed_;
};

std::weak_ptr<call_batcher::batch>& call_batcher::open_batch(
    const std::string& service_name) const {
  thread_local std::map<const call_batcher*, std::map<std::string, std::weak_ptr<batch>>> batches;
  return batches[this][service_name];
}

void call_batcher::refuse(const std::string& service_name, const http_response& response,
                          const http_reply& reply) const {
  count_request(*node_, service_name, 0, request_result::rejected);
  reply.send(response);
}

void call_batcher::execute(const std::string& service_name, const call_target& target,
                           call_body body, const submit_options& options, const http_access& access,
                           const http_reply& reply, const std::string& actor_node) {
  // If the path names the key, refuse a forbidden call before any work is spent on its body.
  if (!has_keys_in_body(target))
    if (const auto refusal = authorize_keys(target, nullptr, options, access, reply)) {
      count_request(*node_, service_name, counted_type_of(target), request_result::rejected);
      return reply.send(*refusal);
    }

  // Number the call, so that the gateway can withdraw it if its client disconnects.
  const auto caller = next_http_caller();
  reply.on_disconnect([node = node_.get(), service_name, caller] {
    understudy::post(node->registry->find(gateway_key(service_name)), cancel_call{caller});
  });

  // Parsing a large body would delay the other sockets of this thread, so the worker parses it and
  // submits it in a batch of its own.
  if (const auto bytes = body.bytes.size(); bytes > small_message_bytes_max) {
    // The fallback covers the wait for the worker. For a write, it reports an unknown outcome and
    // no rejection, because the worker may submit the request just as this time ends.
    reply.set_fallback(node_->timing.request_timeout, fallback_of(options));
    return reply.convert_on_worker(
        bytes, [alone = std::make_shared<batch>(node_, service_name), target,
                body = std::move(body), options, access, reply, caller, actor_node] {
          if (reply.is_abandoned()) return alone->refuse_abandoned(target, reply);
          alone->add(target, body, options, access, reply, caller, actor_node);
          alone->submit();
        });
  }

  // Join the batch that this thread is filling for the service.
  auto& open = open_batch(service_name);
  if (const auto joined = open.lock())
    return joined->add(target, body, options, access, reply, caller, actor_node);

  // Start a batch. The thread submits it after it has read all sockets that are ready.
  const auto started = std::make_shared<batch>(node_, service_name);
  open = started;
  reply.run_on_socket_thread([&open, started] {
    open.reset();
    started->submit();
  });
  started->add(target, body, options, access, reply, caller, actor_node);
}

}  // namespace understudy
