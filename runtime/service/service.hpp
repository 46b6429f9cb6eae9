#pragma once
/// A service as its user writes it: handlers for typed requests over typed records. How
/// it stays available is not decided here but by configuration.
///
///   us::service s{"counter"};
///   s.on<Add, Total>([](Add::Reader add) { return add.getName(); },
///                    [](us::record<Total>& total, Add::Reader add, Total::Builder reply) {...});
///
/// Handlers run in one turn and need not be deterministic: what is replicated is the change. All
/// else of their node waits for them, its other partitions and clients too: one that takes 100 ms
/// is logged and counted. It costs the node no leadership, and is not executed again for taking
/// long, unless it takes longer than timing.work_max. A handler that throws changes nothing; its
/// request is rejected with the exception's text.
///
/// Only records last and are replicated. What a handler captures is gone with the node's process:
/// programs and simulated clusters take the function that makes the service, for each start anew.
///
/// A service may be configured to have partitions, each with a share of the keys. Then each of its
/// requests must say which records it touches: those about one record do, others by touches().

#include "runtime/service/handler_shape.hpp"
#include "runtime/service/key.hpp"
#include "runtime/service/record.hpp"
#include "runtime/service/record_kinds.hpp"
#include "runtime/service/touched.hpp"

#include <capnp/any.h>
#include <capnp/schema.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <vector>

namespace us {

/// Throw from a handler to reject its request with this text.
struct rejected : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// One client's request that its node makes many of, each about a piece of the records: other
/// clients' requests are executed between them.
class request_series {
 public:
  virtual ~request_series() = default;
  /// Writes the next one to be sent. False: there is none, or none before an answer comes.
  virtual bool next(capnp::AnyPointer::Builder request) = 0;
  /// The reply to any that was sent. One that is not executed ends the series.
  virtual void take(capnp::AnyPointer::Reader reply) = 0;
  /// The client's reply, as a Cap'n Proto stream message, when nothing is to be sent any more.
  virtual std::string reply() = 0;
};

class service {
 public:
  explicit service(std::string name) : name_(std::move(name)) {}

  const std::string& name() const { return name_; }

  /// Requests of type Request about one record: `key_of(Request::Reader)` names it (Text, Data or
  /// std::string; of several parts: key_of_parts()), `handler(record<T>&, Request::Reader,
  /// Reply::Builder)` reads and changes it. A service has one handler for a request.
  template <class Request, class Reply, class KeyOf, class Handler>
  service& on(KeyOf key_of, Handler handler) {
    using shape = detail::handler_shape<Handler>;
    constexpr bool right = detail::check_key<KeyOf, Request>() && detail::check_shape<Handler>() &&
                           detail::check_record_handler<Handler, Request, Reply>();
    if constexpr (right) {
      using record_type = typename shape::first;
      captures_ |= detail::captures<KeyOf> || detail::captures<Handler>;
      const auto text_of = [key_of](typename Request::Reader request) {
        return key_text(key_of(request));
      };
      on_view<Request, Reply, record_type>(
          [text_of, handler](record_view& view, auto request, auto reply) {
            record_type target{view, text_of(request)};
            handler(target, request, reply);
            target.store();
          });
      touches<Request>([text_of](typename Request::Reader request) {
        touched one;
        one.keys.push_back(text_of(request));
        return one;
      });
    }
    return *this;
  }

  /// Requests about any records: `handler(records<T>&, Request::Reader, Reply::Builder)`. Or about
  /// none, in a service whose state is kept elsewhere: `handler(Request::Reader, Reply::Builder)`.
  template <class Request, class Reply, class Handler>
  service& on(Handler handler) {
    using shape = detail::handler_shape<Handler>;
    if constexpr (detail::check_shape<Handler>()) {
      captures_ |= detail::captures<Handler>;
      using first = typename shape::first;
      if constexpr (std::is_same_v<first, typename Request::Reader>)
        add<Request, Reply>(
            [handler](record_view&, auto request, auto reply) { handler(request, reply); });
      else if constexpr (detail::check_records_handler<Handler, Request, Reply>())
        on_view<Request, Reply, first>([handler](record_view& view, auto request, auto reply) {
          first all{view};
          handler(all, request, reply);
          all.store();
        });
    }
    return *this;
  }

  /// Requests that are executed on the bytes behind the records, by `run(record_view&,
  /// Request::Reader, Reply::Builder)`: of a service that stands around another one.
  template <class Request, class Reply, class Run>
  service& on_bytes(Run run) {
    captures_ |= detail::captures<Run>;
    return add<Request, Reply>(run);
  }

  /// The records of type T have keys of their own: under one text there may be one of them and one
  /// of another kind. Of all kinds that a service keeps one may do without. The name is part of
  /// what is stored: it never changes.
  template <class T>
  service& kind(std::string name) {
    kinds_->name(capnp::Schema::from<T>(), std::move(name));
    return *this;
  }

  /// Where several replicas write: makes one record of type T of all versions that were written
  /// without knowing of each other, by `merge(const std::vector<T::Reader>&, T::Builder)`, the
  /// newest first. Run whenever such a record is read, so it must give the same for the same
  /// versions. Without it handlers are shown the newest, or what messages/merge.capnp declares.
  template <class T, class Merge>
  service& merge(Merge merge) {
    kinds_->merge(capnp::Schema::from<T>(), [merge](const std::vector<std::string_view>& versions) {
      std::vector<std::unique_ptr<capnp::FlatArrayMessageReader>> messages;
      std::vector<typename T::Reader> read;
      for (const auto bytes : versions) {
        messages.push_back(std::make_unique<capnp::FlatArrayMessageReader>(
            as_words(bytes), record_reader_options()));
        read.push_back(messages.back()->template getRoot<T>());
      }
      capnp::MallocMessageBuilder merged;
      merge(read, merged.initRoot<T>());
      return to_bytes(merged);
    });
    return *this;
  }

  /// Of the requests added last, which are of type Request: what one touches, by
  /// `what(Request::Reader)`, which returns a us::touched. Its handler touches nothing else.
  template <class Request, class What>
  service& touches(What what) {
    if (requests_.empty() || requests_.back().id != capnp::typeId<Request>())
      throw std::logic_error{"touches() follows on() of the same request"};
    requests_.back().touches = [what](capnp::AnyPointer::Reader request) {
      return what(request.getAs<Request>());
    };
    return *this;
  }
  /// Records whose keys have the same part lie in the same partition.
  service& placed_by(partition_key_function decides) {
    decides_ = decides;
    return *this;
  }
  /// Of the requests added last, which are of type Request: what HTTP's clients ask is made many of
  /// by `begin(Request::Reader, partitions)`, which returns a std::unique_ptr<request_series> of
  /// requests of that type, or null for one that is executed as it is.
  template <class Request, class Begin>
  service& in_series(Begin begin) {
    if (requests_.empty() || requests_.back().id != capnp::typeId<Request>())
      throw std::logic_error{"in_series() follows on() of the same request"};
    requests_.back().series = [begin](capnp::AnyPointer::Reader request, std::uint32_t partitions) {
      return begin(request.getAs<Request>(), partitions);
    };
    return *this;
  }
  /// Of the requests added last: executing one twice, here or on two nodes, does no more than
  /// once. So it may be sent anew to another node while its outcome is not known.
  service& idempotent() {
    if (requests_.empty()) throw std::logic_error{"idempotent() follows on()"};
    requests_.back().idempotent = true;
    return *this;
  }
  /// Upkeep that the executing replica runs every `interval`: `handler(records<T>&)`. When it
  /// throws, or changes more than one request may, nothing of it is kept. Requests wait while it
  /// runs, so it takes a piece of its work at a time (records::walk) and may return true: there is
  /// more to do now. Then it runs again in milliseconds, after the requests that came meanwhile.
  template <class Handler>
  service& every(std::chrono::milliseconds interval, Handler handler) {
    if constexpr (detail::check_shape<Handler>()) {
      captures_ |= detail::captures<Handler>;
      using records_type = typename detail::handler_shape<Handler>::first;
      using type = typename records_type::type;
      kinds_->uses(capnp::Schema::from<type>());
      periodic_tasks_.push_back({interval,
                         [handler, kinds = kinds_](record_view& view) {
                           bool more = false;
                           kinds->within(view, capnp::typeId<type>(), [&](record_view& own) {
                             records_type all{own};
                             if constexpr (std::is_same_v<decltype(handler(all)), bool>)
                               more = handler(all);
                             else
                               handler(all);
                             all.store();
                           });
                           return more;
                         },
                         label("upkeep")});
    }
    return *this;
  }

  struct request_type {
    std::uint64_t id;
    capnp::StructSchema request;  ///< for calls in JSON
    capnp::StructSchema reply;
    /// Executes one request. Throws what the handler throws.
    std::function<void(record_view&, capnp::AnyPointer::Reader, capnp::MessageBuilder& reply)> run;
    bool idempotent = false;
    /// Which records one reads or writes, before it runs. Null: it does not say.
    std::function<touched(capnp::AnyPointer::Reader)> touches = {};
    /// Null, or returns null: it is executed as it is.
    std::function<std::unique_ptr<request_series>(capnp::AnyPointer::Reader,
                                                  std::uint32_t partitions)>
        series = {};
    const char* label = "";  ///< "Add of counter"; stays for ever
  };
  struct periodic_task {
    std::chrono::milliseconds interval;
    std::function<bool(record_view&)> run;  ///< true: there is more to do now
    const char* label = "";                 ///< "upkeep of counter"; stays for ever

    /// Until it runs again.
    std::chrono::milliseconds pause(bool more) const {
      return more ? std::min(interval, std::chrono::milliseconds{2}) : interval;
    }
  };

  /// Null when the service has no handler for this capnp type id.
  const request_type* find(std::uint64_t type) const;
  /// By the request's unqualified schema name, for calls in JSON.
  const request_type* find(std::string_view name) const;
  const std::vector<request_type>& requests() const { return requests_; }
  /// The first that does not say what it touches: such a service has no partitions. Null: none.
  const request_type* without_place() const;
  /// Where a request belongs; refused when the service has none such, or it does not say.
  request_place place(std::uint64_t type, capnp::AnyPointer::Reader request,
                      std::uint32_t partitions) const;
  const std::vector<periodic_task>& periodic_tasks() const { return periodic_tasks_; }
  const record_kinds& kinds() const { return *kinds_; }
  /// What would go wrong later, for its author: a program with such a service does not start.
  /// Empty: nothing.
  std::string mistake() const;
  /// Whether handlers have captured something, which may change beside the records.
  bool captures() const { return captures_; }

 private:
  static std::string key_text(capnp::Text::Reader text) { return {text.begin(), text.size()}; }
  static std::string key_text(capnp::Data::Reader data) {
    return {reinterpret_cast<const char*>(data.begin()), data.size()};
  }
  static std::string key_text(std::string text) { return text; }

  /// `run` has the records of the kind that Records (a record or records) are of.
  template <class Request, class Reply, class Records, class Run>
  service& on_view(Run run) {
    using type = typename Records::type;
    kinds_->uses(capnp::Schema::from<type>());
    return add<Request, Reply>([run, kinds = kinds_](record_view& view, auto request, auto reply) {
      kinds->within(view, capnp::typeId<type>(),
                    [&](record_view& own) { run(own, request, reply); });
    });
  }

  template <class Request, class Reply, class Run>
  service& add(Run run) {
    requests_.push_back(
        {capnp::typeId<Request>(), capnp::Schema::from<Request>(), capnp::Schema::from<Reply>(),
         [run](record_view& view, capnp::AnyPointer::Reader request, capnp::MessageBuilder& reply) {
           run(view, request.getAs<Request>(), reply.initRoot<Reply>());
         }});
    requests_.back().label = label(requests_.back().request.getShortDisplayName().cStr());
    return *this;
  }
  const char* label(const std::string& what) const;

  std::string name_;
  std::vector<request_type> requests_;
  std::vector<periodic_task> periodic_tasks_;
  partition_key_function decides_ = nullptr;
  bool captures_ = false;
  std::shared_ptr<record_kinds> kinds_ = std::make_shared<record_kinds>();  ///< the handlers' too
};

/// How many partitions a service has, and which executes a request: what its clients need to know.
struct partitioning {
  std::uint32_t count = 1;
  std::function<request_place(std::uint64_t type, capnp::AnyPointer::Reader)> place = {};
  /// Null when it is executed as it is.
  std::function<std::unique_ptr<request_series>(std::uint64_t type, capnp::AnyPointer::Reader)>
      series = {};
};
partitioning divided(const service& into, std::uint32_t partitions);

/// What a request touches that every partition executes: `merge(const std::vector<Reply::Reader>&,
/// Reply::Builder)` makes one reply of theirs, by the partition's index.
template <class Reply, class Merge>
touched everywhere(Merge merge) {
  return {.everywhere = [merge](const std::vector<std::string_view>& replies) {
    std::vector<std::unique_ptr<capnp::FlatArrayMessageReader>> messages;
    std::vector<typename Reply::Reader> read;
    for (const auto bytes : replies) {
      messages.push_back(std::make_unique<capnp::FlatArrayMessageReader>(as_words(bytes),
                                                                         record_reader_options()));
      read.push_back(messages.back()->template getRoot<Reply>());
    }
    capnp::MallocMessageBuilder merged;
    merge(read, merged.initRoot<Reply>());
    return to_bytes(merged);
  }};
}

}  // namespace us
