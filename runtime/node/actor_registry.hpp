#pragma once
/// Maps actor keys to the actors of one node, so that incoming frames can be delivered.
/// Thread-safe.

#include "messages/frame.hpp"

#include <caf/actor.hpp>

#include <mutex>
#include <unordered_map>

namespace understudy {

/// Maps actor keys to the actors of one node, so that frames can reach these actors.
class actor_registry {
 public:
  /// Registers `actor` under `key`, replacing any previous actor and redirect.
  void add(actor_key key, caf::actor actor);
  /// Removes `key` if `actor` is still registered under the key.
  void remove(actor_key key, const caf::actor& actor);
  /// Returns the actor that is registered under `key`, ignoring redirects, or null.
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
    caf::actor redirected_to;  ///< Receives the frames instead of `registered`, unless null.
  };

  // Held only for a lookup, so a plain mutex is cheaper than a shared mutex.
  mutable std::mutex mutex_;
  std::unordered_map<actor_key, entry> actors_;
};

}  // namespace understudy
