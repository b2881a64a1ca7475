//! Lists this machine's adapters in a stable order.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::{fmt, process};

use super::visible::{Card, NVIDIA, VISIBLE_CARDS_ENV, visible};
use super::{OpenError, vulkan};

/// What to install if no real GPU is found. It is specific if the system has a card's device file.
#[doc(hidden)]
#[must_use]
pub fn driver_advice() -> &'static str {
    if Path::new("/dev/nvidiactl").exists() {
        "an NVIDIA card is present, but Vulkan does not offer it. Install libvulkan1 and libegl1, and start a container with \
         NVIDIA_DRIVER_CAPABILITIES=graphics,utility. A MIG slice has no Vulkan"
    } else if Path::new("/dev/dri/renderD128").exists() {
        "a graphics card is present, but Vulkan does not offer it. Install libvulkan1 and mesa-vulkan-drivers, and join the \
         group that owns /dev/dri/renderD128"
    } else {
        "a GPU needs a driver for Vulkan, Metal or DX12. On Linux, install libvulkan1 and the card's driver, and pass the \
         card to a container"
    }
}

/// One adapter. `gpu:N` selects it by its number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Adapter {
    /// Its index in the list.
    pub number: usize,
    /// The device name from the driver.
    pub name: String,
    /// What kind of device it is.
    pub kind: AdapterKind,
    /// The driver and its version.
    pub driver: String,
    /// The graphics interface, e.g. `vulkan`.
    pub interface: String,
    /// Feature tier: 0 is the baseline, 1 adds subgroups, 2 also adds 16-bit floats.
    pub tier: u8,
}

/// The tier of the features of an adapter.
fn tier(features: wgpu::Features) -> u8 {
    if features.contains(wgpu::Features::SUBGROUP | wgpu::Features::SHADER_F16) {
        2
    } else if features.contains(wgpu::Features::SUBGROUP) {
        1
    } else {
        0
    }
}

/// The kind of an adapter, in order of preference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AdapterKind {
    /// With memory of its own.
    Discrete,
    /// Sharing the memory of the CPU.
    Integrated,
    /// Provided to a virtual machine.
    Virtual,
    /// Not reported by the driver.
    Other,
    /// A driver that computes on the CPU: correct, but slower than the CPU kernels.
    Software,
}

impl AdapterKind {
    /// The name used in reports and JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Discrete => "discrete",
            Self::Integrated => "integrated",
            Self::Virtual => "virtual",
            Self::Other => "other",
            Self::Software => "software",
        }
    }

    fn of(kind: wgpu::DeviceType) -> Self {
        match kind {
            wgpu::DeviceType::DiscreteGpu => Self::Discrete,
            wgpu::DeviceType::IntegratedGpu => Self::Integrated,
            wgpu::DeviceType::VirtualGpu => Self::Virtual,
            wgpu::DeviceType::Cpu => Self::Software,
            wgpu::DeviceType::Other => Self::Other,
        }
    }
}

impl Adapter {
    /// What to tell a user who asked for any GPU and got this adapter, if it is a software one.
    #[doc(hidden)]
    #[must_use]
    pub fn software_warning(&self) -> Option<String> {
        (self.kind == AdapterKind::Software).then(|| {
            format!(
                "{self} computes on the CPU, and is far slower than the device cpu. No real GPU was found: {}. Name gpu:{} \
                 to use this adapter without a warning",
                driver_advice(),
                self.number
            )
        })
    }
}

impl fmt::Display for Adapter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { number, name, kind, driver, interface, .. } = self;
        write!(f, "gpu:{number} {name} ({}, {interface}, {driver})", kind.name())
    }
}

/// Every adapter, in order of preference; never empty. Takes about 50 to 250 ms, because it loads drivers.
///
/// # Errors
/// [`OpenError::NoAdapter`] with wgpu's reason.
pub fn adapters() -> Result<Vec<Adapter>, OpenError> {
    let found = found(&instance())?;
    Ok(found.into_iter().map(|(described, _)| described).collect())
}

/// The process that first loaded the drivers, or 0.
static LOADED_BY: AtomicU32 = AtomicU32::new(0);

/// Whether this process was forked from one that had loaded the drivers. Their threads are then gone.
#[doc(hidden)]
#[must_use]
pub fn are_drivers_inherited() -> bool {
    let loaded_by = LOADED_BY.load(Relaxed);
    loaded_by != 0 && loaded_by != process::id()
}

/// Without the validation layers of the graphics interface: wgpu has checks of its own. A Vulkan driver that has not
/// passed the conformance tests is hidden, unless `WGPU_ALLOW_UNDERLYING_NONCOMPLIANT_ADAPTER=1`.
pub(in crate::gpu) fn instance() -> wgpu::Instance {
    let _ = LOADED_BY.compare_exchange(0, process::id(), Relaxed, Relaxed);
    let mut descriptor = wgpu::InstanceDescriptor::new_without_display_handle();
    descriptor.backends = wgpu::Backends::PRIMARY;
    descriptor.flags =
        wgpu::InstanceFlags::empty().with_env() & wgpu::InstanceFlags::ALLOW_UNDERLYING_NONCOMPLIANT_ADAPTER;
    vulkan::instance_without_windows(&descriptor).unwrap_or_else(|| wgpu::Instance::new(descriptor))
}

/// Every adapter with its description, at least one.
pub(in crate::gpu) fn found(instance: &wgpu::Instance) -> Result<Vec<(Adapter, wgpu::Adapter)>, OpenError> {
    let mut found = pollster::block_on(instance.enumerate_adapters(wgpu::Backends::PRIMARY));
    if found.is_empty() {
        // Only the search for one adapter says why there is none.
        let options = wgpu::RequestAdapterOptions::default();
        match pollster::block_on(instance.request_adapter(&options)) {
            Ok(adapter) => found.push(adapter),
            Err(error) => {
                // There is no driver that a forked child could inherit.
                let _ = LOADED_BY.compare_exchange(process::id(), 0, Relaxed, Relaxed);
                return Err(OpenError::NoAdapter { reason: format!("{} ({error})", driver_advice()) });
            }
        }
    }

    if let Ok(setting) = std::env::var(VISIBLE_CARDS_ENV) {
        found = visible(found, &setting, |adapter| {
            let info = adapter.get_info();
            (info.vendor == NVIDIA).then(|| Card { bus: info.device_pci_bus_id, uuid: vulkan::uuid(adapter) })
        });
        if found.is_empty() {
            return Err(OpenError::NoAdapter {
                reason: format!("{VISIBLE_CARDS_ENV}={setting:?} names none of the cards"),
            });
        }
    }

    // A stable sort: among equals the order of the drivers stays.
    found.sort_by_key(|adapter| AdapterKind::of(adapter.get_info().device_type));
    Ok(found.into_iter().enumerate().map(|(number, adapter)| (describe(number, &adapter), adapter)).collect())
}

fn describe(number: usize, adapter: &wgpu::Adapter) -> Adapter {
    let info = adapter.get_info();
    Adapter {
        number,
        name: info.name,
        kind: AdapterKind::of(info.device_type),
        driver: format!("{} {}", info.driver, info.driver_info).trim().to_owned(),
        interface: info.backend.to_string(),
        tier: tier(adapter.features()),
    }
}
