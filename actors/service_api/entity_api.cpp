// A handler with a *responder* may reply long after its request was committed. Until that *late
// reply*, the request is *open*: the client gets status 202 and an id, with which it can wait again
// or cancel.

#include "actors/service_api/entity_api.hpp"

#include "actors/client/gateway.hpp"
#include "actors/client/subscription.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/entity_host.hpp"
#include "actors/service_api/responses.hpp"
#include "messages/text.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/patterns.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/transport/entity_path.hpp"
#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/node/cluster/node_contact.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <capnp/dynamic.h>
#include <fmt/format.h>
#include <kj/encoding.h>

#include <algorithm>
#include <atomic>
#include <charconv>

#include "messages/http.capnp.h"

namespace understudy {

namespace {

/// Returns the position of the last '/' in `rest` that separates two segments, or npos. `rest` must
/// be a suffix of the request's path.
std::size_t last_separator(std::string_view rest, const http_request& request) {
  const auto offset = request.path.size() - rest.size();
  for (auto end = rest.size(); end > 0; --end) {
    const auto at = end - 1;
    // A slash that the client wrote as %2F belongs to the key.
    if (rest[at] == '/' && !std::ranges::binary_search(request.encoded_slashes, offset + at))
      return at;
  }
  return std::string_view::npos;
}

/// Returns "; choose one of: " and the names of the elements of `all` for which `name_of` returns a
/// name.
template <class Range, class NameOf>
std::string list_choices(const Range& all, NameOf name_of) {
  std::string text;
  for (const auto& each : all)
    if (const std::string name = name_of(each); !name.empty())
      text += (text.empty() ? "; choose one of: " : ", ") + name;
  return text;
}

/// Sends the states of an entity, or the replies to a query, to one HTTP client.
class event_stream final : public subscription {
 public:
  event_stream(const node_context& node, const entity_target& target, bool is_capnp,
               http_access access, http_reply reply)
      : registry_(node.registry),
        schema_(target.handler != nullptr ? target.handler->reply : target.entity->state),
        key_(target.key),
        is_capnp_(is_capnp),
        access_(std::move(access)),
        reply_(std::move(reply)) {}
  ~event_stream() override {
    if (has_started_) reply_.finish();
  }

  /// Sends the head of the response. A watch that may be rejected does so only with its first
  /// event, so that a rejection has an error status, after which a browser does not reconnect.
  void start() {
    if (std::exchange(has_started_, true)) return;

    // The HTTP server reports when the client has gone, and when a full socket has room again. In
    // that case, the hub resumes the watch.
    const auto on_state = [has_ended = has_ended_, registry = registry_,
                           resume = resume_watch{weak_from_this()}](http_stream_state state) {
      if (state == http_stream_state::closed) *has_ended = true;
      if (state == http_stream_state::open) post(registry->find(watch_hub_key()), resume);
    };

    // `retry` sets the delay in milliseconds after which a browser reconnects. X-Accel-Buffering
    // keeps nginx from holding events back.
    const http_headers headers{{"X-Accel-Buffering", "no"}};
    if (!reply_.start_stream({200, "retry: 500\n\n", "text/event-stream", headers}, on_state))
      *has_ended_ = true;
  }

  /// Returns false if the client takes no further event now.
  bool offer(const std::shared_ptr<const watched_value>& value) override {
    if (is_closed()) return false;
    // The next page would leave a gap in the stream. A browser that reconnects gets an error
    // status for the same page, and so stops.
    if (value->cursor && needs_smaller_page(*value)) {
      end({outcome_kind::rejected, message::Reason::FAILED, value->encoding_errors[is_capnp_]});
      *has_ended_ = true;
      return false;
    }
    start();
    return reply_.write(event_of(*value)) == http_stream_state::open;
  }

  bool needs_smaller_page(const watched_value& page) const override {
    // Encoding the page records the error, if any.
    (void)event_of(page);
    return !page.encoding_errors[is_capnp_].empty();
  }

  void end(const call_outcome& rejection) override {
    auto response = rejected_response(rejection.reason, rejection.text, rejection.code);
    // After the head of the response, only an event can carry the rejection.
    if (!has_started_) return reply_.send(response);
    if (access_.is_public()) response = without_cluster_details(std::move(response));
    (void)reply_.write("event: rejected\ndata: " + response.body + "\n\n");
  }

  bool is_closed() const override {
    if (*has_ended_) return true;
    // Before the stream starts, no callback reports a disconnect.
    if (!has_started_ && reply_.is_abandoned()) return true;
    return access_.has_expired() || !access_.allows(user_role::read, key_);
  }

  /// Sends a comment line, which clients ignore.
  void keep_alive() override {
    if (has_started_) (void)reply_.write(":\n\n");
  }

 private:
  /// Returns the encoded event. It is cached in `value`, which all watchers of the entity share.
  const std::string& event_of(const watched_value& value) const {
    auto& event = value.events[is_capnp_];
    if (event.empty()) event = encode(value);
    return event;
  }

  std::string encode(const watched_value& value) const try {
    if (value.is_stale) return "event: stale\ndata: {}\n\n";

    // The cursor becomes the event's id, which a browser sends back when it reconnects. A line
    // break in it would end the field.
    KJ_REQUIRE(
        value.cursor.value_or("").find_first_of(std::string_view{"\r\n\0", 3}) == std::string::npos,
        "the cursor has a line break");
    return (value.cursor ? "id: " + *value.cursor + "\n" : "") +
           "data: " + (value.bytes.empty() ? "null" : data_of_event(value.bytes)) + "\n\n";
  } catch (const kj::Exception& e) {
    auto& error = value.encoding_errors[is_capnp_];
    error = std::string{"the value fits no event: "} + e.getDescription().cStr();
    return "event: failure\ndata: " + to_json(error) + "\n\n";
  }

  /// Runs on the event loop, so the size is bounded.
  std::string data_of_event(std::string_view bytes) const {
    capnp::FlatArrayMessageReader reader{as_words(bytes), record_reader_options()};
    const auto root = reader.getRoot<capnp::DynamicStruct>(schema_);
    // Base64 turns three bytes into four.
    auto data = is_capnp_ ? to_bounded_capnp(root, event_data_bytes_max / 4 * 3)
                          : to_bounded_json(root, event_data_bytes_max);
    KJ_REQUIRE(data.has_value(), "an event is limited to 8 MiB; watch a smaller reply");
    return is_capnp_ ? kj::encodeBase64(data_of(*data)).cStr() : std::move(*data);
  }

  decltype(node_context::registry) registry_;
  capnp::StructSchema schema_;
  std::string key_;
  bool is_capnp_;
  http_access access_;
  http_reply reply_;
  bool has_started_ = false;
  std::shared_ptr<std::atomic<bool>> has_ended_ = std::make_shared<std::atomic<bool>>(false);
};

/// Reads the parameters and headers that only a query or a handler with a responder has. Throws
/// `rejected` for invalid input.
void read_request_options(entity_target& target, const http_request& request) {
  // A read of the state takes none of them.
  if (target.handler == nullptr) {
    for (const std::string each : {"id", "request", "cursor"})
      if (request.query.contains(each))
        throw rejected{each + ": the path names no public request of " + target.entity->name};
    return;
  }

  // The method and the parameter `id` tell what the client wants of the handler.
  if (request.query.contains("id")) {
    // The client resumes or cancels a request that has got status 202.
    if (!target.handler->has_responder)
      throw rejected{"id: " + target.handler->name() + " has no late reply"};
    target.resumed = request.query.find("id")->second;
    detail::check_request_id(target.resumed);
    target.cancels = request.has_method("DELETE");
  } else if (request.has_method("DELETE")) {
    throw rejected{"id: DELETE cancels an open request; send it to the Location of the 202"};
  } else if (request.has_method("GET") && !target.handler->is_read_only) {
    throw rejected{
        "send the request " + target.handler->name() +
        " with POST; to read an entity whose key ends like this, write the slash as %2F"};
  } else if (request.has_method("GET")) {
    // A browser that reconnects repeats its first URL, so the header overrides the parameter.
    if (const auto given = request.query.find("cursor"); given != request.query.end())
      target.cursor = given->second;
    if (const auto last = request.headers.find("Last-Event-ID"); last != request.headers.end())
      target.cursor = last->second;
  }

  if (!target.handler->has_responder) return;
  const auto wait = parse_wait_preference(request);
  if (!wait) throw rejected{wait.error().text};
  target.wait = *wait;
}

void write_entity_type(message::ServiceList::Entity::Builder out,
                       const detail::receiver_info& entity) {
  std::vector<std::string> requests;
  std::vector<std::string> reads;
  for (const auto& each : entity.handlers) {
    if (each.is_public) requests.push_back(each.name());
    if (each.is_public && each.is_read_only) reads.push_back(each.name());
  }
  out.setName(entity.name);
  out.setClassId(entity.class_id);
  out.setPublicState(entity.public_state);
  write_names(requests, out.initRequests(static_cast<unsigned>(requests.size())));
  write_names(reads, out.initReadOnly(static_cast<unsigned>(reads.size())));
}

void write_service_requests(message::ServiceList::Service::Builder out, const service& described) {
  std::vector<std::string> requests;
  for (const auto& each : described.requests())
    if (!each.is_internal) requests.emplace_back(each.request.getShortDisplayName().cStr());
  write_names(requests, out.initRequests(static_cast<unsigned>(requests.size())));

  // The receivers also include kinds that clients cannot address.
  const auto& receivers = described.receivers();
  const auto is_entity = [](const auto& each) {
    return each.kind == detail::receiver_kind::entity;
  };
  auto types = out.initEntities(static_cast<unsigned>(std::ranges::count_if(receivers, is_entity)));
  unsigned next = 0;
  for (const auto& each : receivers) {
    if (!is_entity(each)) continue;
    write_entity_type(types[next], each);
    ++next;
  }
}

/// Returns true unless a node answers requests from its own replica, which may lack what a client
/// has just written or read through another node. With `async`, a deposed leader does so.
bool is_independent_of_node(const service_config& config) {
  return has_total_order(config.replication) && config.acknowledge != acknowledgement::async;
}

/// A client stays with the kind of port that it has used, because it may not reach the other.
void write_node_addresses(message::ServiceList::Builder out, const node_context& node,
                          http_port port) {
  const auto address_of = [port](const peer& each) {
    auto contact = contact_of(each);
    return reachable_endpoint(
        contact, port == http_port::admin ? contact.admin : contact.frontends[http_key]);
  };

  // List only the nodes that have this port, and whose address this node trusts.
  auto nodes = node.nodes();
  std::erase_if(nodes, [&](const peer& each) {
    return address_of(each).port == 0 || node.observed->distrusted->contains(each.address);
  });

  auto list = out.initNodes(static_cast<unsigned>(nodes.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    auto listed = list[i];
    const auto& each = nodes[i];
    listed.setIdentity(node.cluster + "/" + each.name);
    listed.setAdmin(to_string(address_of(each)));
    listed.setCertificateName(each.certificate_name.empty()
                                  ? node_certificate_name(node.cluster, each.name)
                                  : each.certificate_name);
  }
}

}  // namespace

call_body call_body::take_from(routed_request& call) {
  auto& request = call.request;
  call_body body{
      std::move(request.body), names_media_type(request, "Content-Type", capnp_content_type),
      names_media_type(request, "Accept", capnp_content_type), request.has_method("POST")};
  if (body.is_posted) return body;

  // A URL cannot carry binary data, so a Cap'n Proto request comes as base64.
  body.bytes = call.text("request");
  body.is_capnp &= !body.bytes.empty();
  if (body.is_capnp) body.bytes = from_base64(body.bytes);
  return body;
}

result<std::optional<std::chrono::seconds>> parse_wait_preference(const http_request& request) {
  std::optional<std::chrono::seconds> wait;
  const auto prefer = request.headers.find("Prefer");
  if (prefer == request.headers.end()) return wait;

  // The header may list other preferences too.
  constexpr std::string_view prefix = "wait=";
  const auto start = prefer->second.find(prefix);
  if (start == std::string::npos) return wait;
  const auto number = std::string_view{prefer->second}.substr(start + prefix.size());
  std::uint32_t seconds = 0;
  const auto error = std::from_chars(number.data(), number.data() + number.size(), seconds).ec;
  if (error == std::errc::invalid_argument) return wait;  // RFC 7240 ignores what is invalid.

  // A number that overflows is refused like any other that is too large.
  wait.emplace(seconds);
  if (error == std::errc{} && *wait <= detail::call_timeout_max) return wait;
  return failure{errc::invalid_input, "Prefer: wait must be at most " +
                                          std::to_string(detail::call_timeout_max.count()) +
                                          " seconds, which is the longest timeout of a call"};
}

result<entity_target> resolve_entity(const service& owner, const std::string& name,
                                     std::string_view rest, const http_request& request) {
  const auto entity = std::ranges::find(owner.receivers(), name, &detail::receiver_info::name);
  if (entity == owner.receivers().end() || entity->kind != detail::receiver_kind::entity)
    return failure{errc::not_found,
                   "service " + owner.name() + " has no entity type " + name +
                       list_choices(owner.receivers(), [](const auto& each) {
                         return each.kind == detail::receiver_kind::entity ? each.name : "";
                       })};

  // A key may contain slashes, so the path of a GET is ambiguous. It names a request only if its
  // last segment is a public request. Otherwise, all of `rest` is the key of a state.
  entity_target target{&*entity, std::string{rest}};
  const auto slash = last_separator(rest, request);
  if (slash != std::string_view::npos) target.handler = entity->find_public(rest.substr(slash + 1));
  if (!request.has_method("GET") || target.handler != nullptr) {
    if (slash == std::string_view::npos)
      return failure{errc::not_found,
                     "the path of a call is /api/v1/services/SERVICE/ENTITY/KEY/REQUEST"};
    target.key.resize(slash);
    if (target.handler == nullptr)
      return failure{errc::not_found, name + " has no public request " +
                                          std::string{rest.substr(slash + 1)} +
                                          list_choices(entity->handlers, [](const auto& each) {
                                            return each.is_public ? each.name() : "";
                                          })};
  } else if (!entity->public_state) {
    return failure{errc::not_found, "the state of " + name +
                                        " is private; to publish it, declare `static constexpr "
                                        "bool public_state = true;` in its class"};
  }

  try {
    // The parameter `key` may replace only the placeholder. A proxy that authorizes by path would
    // otherwise be bypassed (as in CVE-2024-10005).
    if (const auto key = request.query.find("key"); key != request.query.end()) {
      if (target.key != "-")
        throw rejected{
            "key: the path already has a key; write - in its place, or omit the parameter"};
      target.key = key->second;
    }
    detail::check_entity_key(target.key);
    read_request_options(target, request);
  } catch (const rejected& e) {
    return failure{errc::invalid_input, e.what()};
  }
  return target;
}

result<std::shared_ptr<capnp::MessageBuilder>> parse_invoke(const entity_target& target,
                                                            const call_body& body,
                                                            const http_access& access) {
  const auto* handler = target.handler;
  auto invoke = entities::make_invoke({.entity = target.entity->name,
                                       .key = target.key,
                                       .type = handler != nullptr ? handler->type() : 0,
                                       .user = access.user_name(),
                                       .caller = &access.caller()});
  if (handler == nullptr) return invoke;

  // Decode the client's request directly into the body of the Invoke.
  auto request =
      invoke->getRoot<message::Invoke>().getBody().initAs<capnp::DynamicStruct>(handler->request);
  if (body.is_posted || body.is_capnp || !body.bytes.empty()) {
    const auto parsed =
        body.is_capnp ? from_capnp(body.bytes, request) : from_json_body(body.bytes, request);
    if (!parsed) return parsed.error();
  }

  // A cursor from the URL or from Last-Event-ID replaces the one in the request.
  if (!target.cursor) return invoke;
  KJ_IF_MAYBE (field, handler->request.findFieldByName("cursor"))
    if (field->getType().isText()) {
      request.set(*field, capnp::Text::Reader{*target.cursor});
      return invoke;
    }
  return failure{errc::invalid_input,
                 "cursor: " + handler->name() + " has no Text field named cursor"};
}

http_response accepted_response(const std::string& service, const entity_target& target,
                                const std::string& id) {
  // The client fetches the late reply with a GET of the same path and the request's id.
  auto location =
      make_entity_request(service, target.entity->name, target.key, target.handler->name());
  location.query.emplace("id", id);
  return {202,
          make_json<message::AcceptedRequest>([&](auto out) {
            out.setOutcome("accepted");
            out.setId(id);
          }),
          "application/json",
          {{"Location", encode_target(location)}}};
}

void stream_entity(const node_context& node, const std::string& service,
                   const entity_target& target, const call_body& body, const http_access& access,
                   const http_reply& reply) {
  const auto hub = node.registry->find(watch_hub_key());
  if (!hub) return reply.send(http_failure(503, "rejected", "stopping", "the node is not serving"));
  const auto invoke = parse_invoke(target, body, access);
  if (!invoke) return reply.send(http_error(400, invoke.error().text));

  // A watch that the entity may reject starts with its first event, and needs a fallback until
  // then. Any other starts at once.
  const auto stream =
      std::make_shared<event_stream>(node, target, body.accepts_capnp, access, reply);
  stream->sender = access.sender();
  stream->end_user = access.holder().end_user;
  if (target.handler == nullptr && !target.entity->read_check)
    stream->start();
  else
    reply.set_fallback(
        2 * node.timing.request_timeout,
        rejected_response(message::Reason::TIMED_OUT, "the read has not run in time; retry it"));
  post(hub, start_watch{service, *invoke, stream});
}

std::string describe_services(const node_context& node, const std::vector<service>& services,
                              const std::vector<service_config>& configs,
                              const http_request& request) {
  return make_json<message::ServiceList>([&](message::ServiceList::Builder out) {
    auto list = out.initServices(static_cast<unsigned>(services.size()));
    for (unsigned i = 0; i < list.size(); ++i) {
      auto listed = list[i];
      const auto& each = services[i];
      listed.setName(each.name());
      if (const auto* actor = node.entity_host->find_actor(each.name())) {
        listed.setClassId(actor->class_id);
        listed.setOnEachNode(!actor->is_singleton);
      }

      // A service without a configuration is not replicated, so any node gives the same answer.
      const auto config = std::ranges::find(configs, each.name(), &service_config::name);
      listed.setReplication(
          config == configs.end() ? "none" : std::string{traits_of(config->replication).name});
      listed.setAnyNode(config == configs.end() || is_independent_of_node(*config));
      write_service_requests(listed, each);
    }
    if (!is_from_public(request)) write_node_addresses(out, node, request.port);
  });
}

}  // namespace understudy
