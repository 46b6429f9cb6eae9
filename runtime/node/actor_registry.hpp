#pragma once
/// Delivers incoming frames (serialized messages) to the actors of one node. Each frame names its
/// receiver by an actor key, and the registry maps these keys to actors. Thread-safe.

#include "messages/frame.hpp"

#include <caf/actor.hpp>

#include <mutex>
#include <unordered_map>

namespace understudy {

/// Maps actor keys to the actors of one node, so that frames can reach these actors.
class actor_registry {
 public:
  /// Registers `actor` as the receiver of the frames addressed to `key`. Replaces any actor that
  /// was registered under `key`, and cancels any redirect() for `key`.
  void add(actor_key key, caf::actor actor);
  /// Removes `key` if `actor` is still registered under the key.
  void remove(actor_key key, const caf::actor& actor);
  /// Returns the actor that is registered under `key`, or null. Ignores any other receiver that
  /// redirect() has set for `key`.
  caf::actor find(actor_key key) const;
  /// Returns the actor that receives the frames for `key`: the redirect target if there is a
  /// redirect, and otherwise the registered actor. Returns null if the key is not registered.
  caf::actor receiver(actor_key key) const;
  /// Redirects the frames for `key` to `actor`. Does nothing if the key is not registered.
  void redirect(actor_key key, caf::actor actor);
  /// Removes the redirect for `key` if the redirect still points to `actor`.
  void cancel_redirect(actor_key key, const caf::actor& actor);
  /// Sends `f` to the receiver() of the frame's destination key. Returns false if there is no
  /// receiver, in which case the caller counts the dropped frame.
  bool deliver(const frame& f) const;

 private:
  struct entry {
    caf::actor registered;
    /// The actor that receives incoming frames instead of `registered`. Null if the frames are not
    /// redirected.
    caf::actor redirected_to;
  };

  // Held only for a lookup, so a plain mutex is cheaper than a shared mutex.
  mutable std::mutex mutex_;
  std::unordered_map<actor_key, entry> actors_;
};

}  // namespace understudy
