#pragma once
/// Adds elements to Cap'n Proto lists, and removes elements. A list has a fixed size, so each
/// function returns a changed copy, which the handler passes to the field's setter:
///
/// @code
///   edit().setTickets(understudy::append(read().getTickets(), "a1"));
///   edit().setTickets(understudy::erase_if(read().getTickets(), is_expired));
/// @endcode
///
/// Unlike a copy by hand, these functions keep the fields that a newer schema has added to the
/// elements.

#include "runtime/core/calls/request_budget.hpp"

#include <capnp/any.h>
#include <capnp/message.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <type_traits>
#include <utility>
#include <vector>

namespace understudy {

/// A list of `T` that owns its elements, and that can be used wherever a Reader of such a list is
/// expected. In a handler, Readers that are copied from this object are valid until the handler
/// returns or waits, so `list = append(list, element)` works. Elsewhere, they end with the object.
template <class T>
class owned_list : public capnp::List<T>::Reader {
 public:
  /// Copies `elements`.
  explicit owned_list(const std::vector<capnp::ReaderFor<T>>& elements) {
    auto copy = allocate(elements);
    for (unsigned i = 0; i < copy.size(); ++i) {
      if constexpr (is_struct)
        copy.setWithCaveats(i, elements[i]);
      else
        copy.set(i, elements[i]);
    }
    capnp::List<T>::Reader::operator=(copy.asReader());
    if (auto* budget = request_budget::current()) budget->keep(memory_);
  }

 private:
  static constexpr bool is_struct = capnp::kind<T>() == capnp::Kind::STRUCT;

  /// Returns a list that has room for `elements`, including fields that `T` lacks.
  typename capnp::List<T>::Builder allocate(const std::vector<capnp::ReaderFor<T>>& elements) {
    auto root = memory_->getRoot<capnp::AnyPointer>();
    const auto count = static_cast<unsigned>(elements.size());
    if constexpr (is_struct) {
      std::size_t data_bytes = 0;
      unsigned pointers = 0;
      for (const capnp::AnyStruct::Reader each : elements) {
        data_bytes = std::max(data_bytes, each.getDataSection().size());
        pointers = std::max(pointers, each.getPointerSection().size());
      }
      root.initAsListOfAnyStruct(static_cast<std::uint16_t>((data_bytes + 7) / 8),
                                 static_cast<std::uint16_t>(pointers), count);
      return root.getAs<capnp::List<T>>();
    } else {
      return root.initAs<capnp::List<T>>(count);
    }
  }

  std::shared_ptr<capnp::MessageBuilder> memory_ =
      std::make_shared<capnp::MallocMessageBuilder>(64);
};

namespace detail {

/// @internal The element type of the Reader or Builder `List`.
template <class List>
using element_of = capnp::ListElementType<capnp::FromAny<List>>;

/// @internal Returns the elements of the Reader `list`.
template <class List>
auto elements_of(const List& list) {
  constexpr bool is_reader = requires {
    typename List::Reads;
  };
  static_assert(is_reader,
                "append() and erase_if() take a Reader and return a new list: write "
                "edit().setItems(understudy::append(read().getItems(), item))");
  std::vector<capnp::ReaderFor<element_of<List>>> elements;
  elements.reserve(list.size() + 1);
  if constexpr (is_reader)
    for (const auto each : list) elements.push_back(each);
  return elements;
}

}  // namespace detail

/// Returns a copy of `list` with one more element at the end. Takes time in proportion to the size
/// of the list, so use owned_list to add many elements at once.
/// @param list the Reader of a list.
/// @param element a number, a text or a Reader. For a list of structs, it may also be a function
///   `fill(T::Builder)` that writes the new element.
template <class List, class Element>
[[nodiscard]] owned_list<detail::element_of<List>> append(const List& list,
                                                          const Element& element) {
  using type = detail::element_of<List>;
  auto elements = detail::elements_of(list);
  if constexpr (capnp::kind<type>() == capnp::Kind::STRUCT &&
                !std::is_convertible_v<Element, capnp::ReaderFor<type>>) {
    capnp::MallocMessageBuilder memory{64};
    element(memory.initRoot<type>());
    elements.push_back(memory.getRoot<type>().asReader());
    return owned_list<type>{elements};
  } else {
    elements.push_back(element);
    return owned_list<type>{elements};
  }
}

/// Returns a copy of `list` without the elements for which `predicate(element)` returns true.
/// @param list the Reader of a list.
/// @param predicate a function that takes a number, or the Reader of an element.
template <class List, class Predicate>
[[nodiscard]] owned_list<detail::element_of<List>> erase_if(const List& list, Predicate predicate) {
  auto elements = detail::elements_of(list);
  std::erase_if(elements, std::move(predicate));
  return owned_list<detail::element_of<List>>{elements};
}

}  // namespace understudy
