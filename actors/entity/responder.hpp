#pragma once
/// The parameter with which a handler of an entity or a plain actor replies later.

#include <understudy/service.hpp>

#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/invocation.hpp"

#include <string>
#include <utility>

namespace understudy {

/// Keeps a request open. A handler receives a responder if the handler has the signature
/// `void on(M::Reader, responder<Reply>)`.
///
/// An entity stores id(), and a later handler passes the id to entity::reply(). The request stays
/// open across failovers. The responder itself is valid only until the handler returns.
///
/// A plain actor stores the responder. Copies refer to the same request, and only the first
/// response counts, from any thread. The caller's outcome is unknown as soon as the last copy is
/// destroyed without a response, or the actor ends.
template <class Reply>
class responder {
 public:
  /// The Cap'n Proto struct type of the reply, named as in Cap'n Proto's Builders.
  using Builds = Reply;  // NOLINT(readability-identifier-naming)

  /// @internal Takes over the request of `run`.
  explicit responder(detail::invocation& run)
      : entity_(run.actions),
        id_(entity_ != nullptr ? entity_->open_request() : std::string{}),
        complete_(std::exchange(run.complete, nullptr)) {}

  /// Returns the id of an entity's open request: at most 32 letters and digits, unique among the
  /// entity's requests. Returns an empty string in a plain actor.
  const std::string& id() const { return id_; }
  /// Sends the reply that `fill(Reply::Builder)` writes, or a copy of the Reader `fill`.
  template <class Fill = detail::no_fill>
  void reply(Fill fill = {}) const {
    capnp::MallocMessageBuilder message{64};
    auto root = entity_ != nullptr ? entity_->add_reply(id_, capnp::Schema::from<Reply>())
                                   : message.getRoot<capnp::AnyPointer>();
    if constexpr (std::is_convertible_v<Fill, typename Reply::Reader>) {
      root.template setAs<Reply>(fill);
    } else {
      detail::refuse_coroutine<Fill, typename Reply::Builder>();
      fill(root.template initAs<Reply>());
    }
    if (entity_ == nullptr) complete_(detail::response_kind::reply, to_bytes(message), {});
  }
  /// Rejects the request with the explanation `text`, and with `code` as rejected::code(). In an
  /// entity, throws `rejected`. In a plain actor, the outcome is unknown after a write.
  void reject(std::string text, std::string code = {}) const {
    if (entity_ != nullptr) throw rejected{text, std::move(code)};
    complete_(detail::response_kind::rejection, std::move(text),
              detail::checked_error_code(std::move(code)));
  }
  /// Rejects a request whose writes the actor has undone, as in `reject(undone{"sold out"})`.
  void reject(const undone& cause) const {
    if (entity_ != nullptr) throw cause;
    complete_(detail::response_kind::undone, cause.what(), cause.code());
  }

 private:
  detail::entity_actions* entity_;
  std::string id_;
  detail::deferred_reply complete_;
};

}  // namespace understudy
