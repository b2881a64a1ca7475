//! Applies `CUDA_VISIBLE_DEVICES` to NVIDIA's cards. Vulkan ignores it, but it is how shared machines hand out their cards.

/// The variable's name.
pub(super) const VISIBLE_CARDS_ENV: &str = "CUDA_VISIBLE_DEVICES";
/// The vendor's number on the PCI bus.
pub(super) const NVIDIA: u32 = 0x10de;

/// What tells one of NVIDIA's cards from the others.
#[derive(Debug, Clone)]
pub(super) struct Card {
    /// Its address on the PCI bus. The cards are numbered in this order.
    pub bus: String,
    pub uuid: Option<[u8; 16]>,
}

/// The adapters of the cards that the setting names, in its order, and then those of other vendors.
///
/// As in CUDA, an entry is a number or the start of a UUID, and the list ends at the first entry that names no card.
pub(super) fn visible<T>(adapters: Vec<T>, setting: &str, card_of: impl Fn(&T) -> Option<Card>) -> Vec<T> {
    let cards = Vec::from_iter(adapters.iter().map(card_of));
    // Windows lists a card once for each graphics interface.
    let mut buses = Vec::from_iter(cards.iter().flatten().map(|card| card.bus.as_str()));
    buses.sort_unstable();
    buses.dedup();

    let bus_of = |entry: &str| match entry.trim().strip_prefix("GPU-") {
        Some(start) => {
            cards.iter().flatten().find(|card| has_uuid(card, start)).map(|card| card.bus.as_str())
        }
        None => buses.get(entry.trim().parse::<usize>().ok()?).copied(),
    };
    let named = Vec::from_iter(setting.split(',').map_while(bus_of));

    let rank = |card: &Option<Card>| match card {
        Some(card) => named.iter().position(|&bus| bus == card.bus),
        None => Some(usize::MAX),
    };
    let mut kept =
        Vec::from_iter(cards.iter().zip(adapters).filter_map(|(card, adapter)| Some((rank(card)?, adapter))));
    kept.sort_by_key(|&(rank, _)| rank);
    kept.into_iter().map(|(_, adapter)| adapter).collect()
}

fn has_uuid(card: &Card, start: &str) -> bool {
    let digits = start.replace('-', "").to_ascii_lowercase();
    !digits.is_empty()
        && card.uuid.is_some_and(|uuid| format!("{:032x}", u128::from_be_bytes(uuid)).starts_with(&digits))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The adapters are the letters: a is the card at the higher address, B and b are one card, and x is another vendor's.
    fn visible_with(setting: &str) -> String {
        let card_of = |adapter: &char| match adapter {
            'a' => Some(Card { bus: "0000:65:00.0".to_owned(), uuid: Some([0xab; 16]) }),
            'b' => Some(Card { bus: "0000:17:00.0".to_owned(), uuid: Some([0x01; 16]) }),
            'B' => Some(Card { bus: "0000:17:00.0".to_owned(), uuid: None }),
            _ => None,
        };
        visible("xabB".chars().collect(), setting, card_of).into_iter().collect()
    }

    #[test]
    fn cards_are_named_by_number_or_uuid_and_come_in_the_order_given() {
        for (setting, expected) in
            [("0", "bBx"), ("1", "ax"), ("1, 0", "abBx"), ("GPU-ABABABAB-abab", "ax"), ("GPU-0101,1", "bBax")]
        {
            assert_eq!(visible_with(setting), expected, "{setting}");
        }
    }

    #[test]
    fn the_list_ends_at_an_entry_that_names_no_card() {
        for setting in ["", "-1", "2", "none", "GPU-", "GPU-ffff", "MIG-abab", "7,0"] {
            assert_eq!(visible_with(setting), "x", "{setting}");
        }
        assert_eq!(visible_with("1,-1,0"), "ax");
    }
}
