#pragma once
/// Ordinary CAF actors in the cluster. docs/write/caf-users.md is the guide.
///
/// @code
///   caf::behavior mirror_fun() {
///     return {[](understudy::caf_message<Ping> ping) { return ping; }};
///   }
///   using mirror = understudy::caf_actor<Ping(Ping)>;
///
///   understudy::app program{.name = "hello",
///                           .actors = {understudy::on_one_node<mirror>("mirror", mirror_fun)}};
/// @endcode

#include <understudy/plain_actor.hpp>

#include "actors/application/plain/caf_host.hpp"
#include "runtime/caf/caf_message.hpp"  // IWYU pragma: export

#include <caf/all.hpp>  // IWYU pragma: export

namespace understudy {

/// What a CAF actor knows of the cluster. To get it, pass `caf_context{}` as an argument to
/// on_each_node() or on_one_node(). Copies work on any thread.
struct caf_context {
  /// The name of the actor's node.
  std::string node = {};
  /// Why this instance of a singleton was started, and its epoch.
  singleton_context start = {};
  /// @internal The way to the plain actor that makes the calls.
  detail::caf_link link = {};

  /// Returns a handle to an entity, a plain actor or a CAF actor on any node.
  ///
  /// A request with one `caf_message<Request>` becomes a caller::call(), and keeps its order among
  /// the sender's other calls. The response is a `caf_message<Reply>`, nothing if the handler has
  /// no reply, or a call_error. A message that is no request gets the reply, but no error. Each
  /// reply has the handle as its sender. Once
  /// this instance has ended or has lost its lease, the handle rejects all requests.
  /// @param to the receiver.
  /// @param timeout see submit_options::timeout. The handle cannot see the timeout of `request()`.
  template <class T>
  caf::actor handle_of(const ref<T>& to, std::chrono::milliseconds timeout = {}) const {
    return link.make_handle(detail::make_starter(to, timeout));
  }

  /// Like handle_of(), but the handle is bound to one instance of a plain actor or a CAF actor, and
  /// exits with it. CAF's `monitor()` and `link_to()` thus work across nodes. No request of the
  /// handle reaches another instance.
  ///
  /// The exit reason is `sec::runtime_error` with the exception's text if the instance has failed,
  /// `exit_reason::user_shutdown` if it has stopped, and otherwise
  /// `exit_reason::remote_link_unreachable`. Each handle holds an actor::monitor() until it exits,
  /// so keep it instead of asking again.
  /// @param of a singleton, or an actor on a named node. Any other `ref` fails the asking actor.
  /// @param timeout see handle_of().
  template <class T>
  caf::actor instance_of(const ref<T>& of, std::chrono::milliseconds timeout = {}) const {
    static_assert(
        T::kind_of_receiver == detail::receiver_kind::actor,
        "instance_of() takes a plain actor or a CAF actor: use handle_of() for an entity");
    return link.make_instance_handle({typeid(T).name(), of.key()},
                                     detail::make_starter(of, timeout));
  }
};

/// A plain actor that runs an ordinary event-based CAF actor on CAF's scheduler. Each signature
/// `Reply(Request)` or `void(Request)` names a request, which the CAF actor receives as a
/// `caf_message<Request>`, and answers with a `caf_message<Reply>` or an error.
///
/// The two actors end together, and the node then starts both again. Only a CAF actor without
/// signatures may quit normally, and then stays away.
///
/// A `ref` finds an actor by its class. Derive a class, with `using caf_actor::caf_actor`, to tell
/// two actors with the same signatures apart, or to move requests from `requests` to `messages`.
template <class... Signatures>
class caf_actor : public detail::caf_host,
                  public detail::caf_handler<caf_actor<Signatures...>, Signatures>... {
 public:
  /// The request types of the signatures.
  using requests = list<typename detail::caf_handler<caf_actor, Signatures>::request...>;
  using detail::caf_handler<caf_actor, Signatures>::on...;

  /// Takes the arguments of `caf::actor_system::spawn(f, args...)`. To spawn a class, pass a
  /// function `f(caf::actor_system&, args...)` that does so, and returns the handle.
  /// An argument `ref<T>` arrives as its caf_context::handle_of(), which may be a typed handle. An
  /// argument `caf_context{}` arrives filled in.
  template <class F, class... Args>
  explicit caf_actor(F f, Args... args)
      : caf_host(sizeof...(Signatures) > 0, [f, args...](const caf_context& context) {
          return spawn_in(*context.link.system, f, resolve(args, context)...);
        }) {}

 private:
  template <class F, class... Args>
  static caf::actor spawn_in(caf::actor_system& system, F f, Args... args) {
    static_assert(!std::is_invocable_v<F, caf::blocking_actor*, Args...>,
                  "a caf_actor is event-based: let it spawn the blocking actor");
    if constexpr (std::is_invocable_v<F, caf::actor_system&, Args...>)
      return caf::actor_cast<caf::actor>(f(system, std::move(args)...));
    else
      return keep_exception_text(caf::actor_cast<caf::actor>(
          system.spawn<caf::lazy_init>(std::move(f), std::move(args)...)));
  }
  template <class T>
  static T resolve(const T& value, const caf_context&) {
    return value;
  }
  template <class T>
  static detail::any_handle resolve(const ref<T>& to, const caf_context& context) {
    return {context.handle_of(to)};
  }
  static caf_context resolve(const caf_context&, const caf_context& context) { return context; }
};

}  // namespace understudy
