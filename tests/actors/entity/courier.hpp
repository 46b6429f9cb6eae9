#pragma once
/// The test program of the entity tests. A source numbers the messages that it sends to a sink, and
/// both count what arrives out of order. Each message says how its handler must behave.

#include <understudy/entity.hpp>

#include <chrono>
#include <cstdlib>
#include <functional>

#include "tests/actors/entity/courier.capnp.h"

namespace courier {

namespace us = understudy;

/// Ends the process. Simulations replace this function.
inline std::function<void()> crash_process = [] { std::abort(); };

/// Keeps the thread busy for some time. Simulations replace this function.
inline std::function<void(std::chrono::nanoseconds)> compute_for = [](auto length) {
  const auto end = std::chrono::steady_clock::now() + length;
  while (std::chrono::steady_clock::now() < end) {
  }
};

inline void behave(Behavior behavior,
                   std::chrono::milliseconds length = std::chrono::milliseconds{40}) {
  if (behavior == Behavior::COMPUTE) compute_for(length);
  if (behavior == Behavior::HANG) compute_for(std::chrono::hours{24});
  if (behavior == Behavior::REJECT) throw us::rejected{"told to reject"};
  if (behavior == Behavior::BUG) throw std::out_of_range{"secret index"};
  if (behavior == Behavior::CRASH) crash_process();
}

struct sink : us::entity<Sink> {
  using requests = us::list<Count, Add, Repair, Erase>;
  using messages = us::list<Item, Note>;
  static constexpr bool public_state = true;
  static constexpr bool tolerates_repeats = true;

  void on(Item::Reader item, Receipt::Builder receipt) { receipt.setCount(take(item)); }
  void on(Note::Reader note) { take(note); }
  void on(Count::Reader, Receipt::Builder receipt) const { receipt.setCount(read().getCount()); }
  void on(Add::Reader add, Receipt::Builder receipt) {
    edit().setCount(read().getCount() + add.getAmount());
    receipt.setCount(read().getCount());
  }
  void on(Repair::Reader) { edit().setIsRepaired(true); }
  void on(Erase::Reader) { erase(); }

 private:
  template <class Message>
  std::uint64_t take(Message message) {
    edit().setCount(read().getCount() + 1);
    if (message.getNumber() != read().getLast() + 1)
      edit().setMisordered(read().getMisordered() + 1);
    edit().setLast(message.getNumber());
    if (!read().getIsRepaired()) behave(message.getBehavior());
    return read().getCount();
  }
};

/// A sink with the same state type, for the second service.
struct archive : sink {};

struct mailer : us::effect {
  using messages = us::list<Mail, Note>;
  static constexpr bool in_order = false;
  void on(Note::Reader) { behave(Behavior::REJECT); }
  void on(Mail::Reader mail, Receipt::Builder receipt) {
    behave(mail.getBehavior(), std::chrono::seconds{2});
    receipt.setCount(id().size());
  }
};

struct source : us::entity<Source> {
  using requests = us::list<Emit, Arm, Disarm, Mail>;
  using messages = us::list<Ring, us::answer<Item, Receipt>, us::answer<Mail, Receipt>>;
  static constexpr bool tolerates_repeats = true;

  void on(Emit::Reader emit) {
    for (unsigned i = 0; i < emit.getCount(); ++i) {
      edit().setSent(read().getSent() + 1);
      if (emit.getAsPostcard())
        send<Note>(us::ref<mailer>{});
      else if (emit.getToArchive())
        fill(send<Item>(us::ref<archive>{emit.getTo()}), emit);
      else if (emit.getAsNote())
        fill(send<Note>(us::ref<sink>{emit.getTo()}), emit);
      else
        fill(send<Item>(us::ref<sink>{emit.getTo()}), emit);
    }
    if (emit.getCount() == 0) behave(emit.getBehavior());
    if (emit.getFailAfterSending()) throw us::rejected{"failed after sending"};
  }
  void on(us::answer<Item, Receipt> item) {
    if (item.request().getNumber() != read().getAnswered() + 1)
      edit().setMisordered(read().getMisordered() + 1);
    record(item);
  }
  void on(Mail::Reader mail) { send<Mail>(us::ref<mailer>{}).setBehavior(mail.getBehavior()); }
  void on(us::answer<Mail, Receipt> mail) { record(mail); }

  void on(Arm::Reader arm) {
    for (unsigned i = 0; i < arm.getCount(); ++i) {
      edit().setArmed(read().getArmed() + 1);
      auto ring = timer<Ring>(std::chrono::milliseconds{arm.getDelayMs()},
                              arm.getName().cStr() + std::to_string(i));
      ring.setDueMs(now_ms() + arm.getDelayMs());
      ring.setBehavior(arm.getBehavior());
    }
  }
  void on(Disarm::Reader disarm) { cancel<Ring>(disarm.getName().cStr() + std::to_string(0)); }
  void on(Ring::Reader ring) {
    edit().setRings(read().getRings() + 1);
    if (now_ms() < ring.getDueMs()) edit().setEarlyRings(read().getEarlyRings() + 1);
    edit().setLateMs(std::max(read().getLateMs(), now_ms() - ring.getDueMs()));
    behave(ring.getBehavior());
  }

  static constexpr bool public_state = true;

 private:
  template <class Builder>
  void fill(Builder message, Emit::Reader emit) {
    message.setNumber(read().getSent());
    message.setBehavior(emit.getBehavior());
  }
  template <class Answer>
  void record(const Answer& result) {
    edit().setAnswered(read().getAnswered() + 1);
    edit().setRejected(read().getRejected() + (result.done() ? 0 : 1));
    edit().setLastReply(result.done() ? result.reply().getCount() : 0);
    edit().setLastError(result.error_message());
    if (result.has_internal_error()) edit().setBugs(read().getBugs() + 1);
  }
};

/// An entity type whose state and messages are private.
struct vault : us::entity<Receipt> {
  using messages = us::list<Add>;
  void on(Add::Reader add) { edit().setCount(read().getCount() + add.getAmount()); }
};

inline us::service courier_service(std::string name) {
  us::service built{std::move(name)};
  built.add<source>("source").add<sink>("sink").add<vault>("vault").add<mailer>("mailer");
  built.last_write_wins<Source>().last_write_wins<Sink>().last_write_wins<Receipt>();
  return built;
}

}  // namespace courier
